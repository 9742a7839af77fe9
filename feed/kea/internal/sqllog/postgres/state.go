package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pglogrepl"

	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// state is the result of stateQuery.
type state struct {
	Flushed, Inserted         string // positions
	System, Timeline, Started string
	WALLevel, Standbys        string
	MayReplicate, MaySelect   bool
	Version                   int    // the major one
	Asynchronous              bool   // synchronous_commit is off for the server, the database, or the owner of the table
	OtherSchema               string // one that has the table, if the role does not find it

	Table             uint32 // its OID
	File              string // of the table; empty if there is no table. TRUNCATE and a restore change it
	Columns           []string
	Ordinary, HasKey  bool
	Publication       string // changes with each ALTER PUBLICATION that concerns the table; empty if there is no publication
	Published, Whole  bool   // the publication has the table; and all its rows and columns
	PublishesAllKinds bool
}

const stateName = "state"

// stateQuery takes the names of the table and of the publication. It locks no table of Kea. Older servers lack prqual and prattrs.
const stateQuery = `SELECT json_build_object(
	'Flushed', pg_current_wal_flush_lsn(), 'Inserted', pg_current_wal_insert_lsn(),
	'System', (pg_control_system()).system_identifier::text, 'Timeline', left(pg_walfile_name(pg_current_wal_lsn()), 8),
	'Started', pg_postmaster_start_time()::text,
	'WALLevel', current_setting('wal_level'), 'Standbys', current_setting('synchronous_standby_names'),
	'MayReplicate', u.rolreplication OR u.rolsuper OR pg_has_role(to_regrole('rds_replication'), 'MEMBER'),
	'MaySelect', has_table_privilege(t.oid, 'SELECT'),
	'Version', current_setting('server_version_num')::int / 10000,
	'Asynchronous', current_setting('synchronous_commit') = 'off' OR
		EXISTS (SELECT FROM pg_db_role_setting WHERE setrole = t.relowner AND 'synchronous_commit=off' = ANY (setconfig)),
	'OtherSchema', CASE WHEN t.oid IS NULL THEN
		(SELECT min(relnamespace::regnamespace::text) FROM pg_class WHERE relname = $1::text::name AND relkind = 'r' AND relpersistence <> 't') END,
	'Table', t.oid::bigint, 'File', t.oid || ' ' || t.relfilenode,
	'Columns', ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = t.oid AND attnum > 0),
	'Ordinary', t.relkind = 'r' AND t.relpersistence = 'p' AND NOT t.relhassubclass, 'HasKey', t.relreplident IN ('d', 'f'),
	'Publication', p.oid || ' ' || p.xmin || ' ' || coalesce(r.oid, 0),
	'Published', p.puballtables OR r.oid IS NOT NULL, 'Whole', to_jsonb(r)->>'prqual' IS NULL AND to_jsonb(r)->>'prattrs' IS NULL,
	'PublishesAllKinds', p.pubinsert AND p.pubupdate AND p.pubdelete AND p.pubtruncate)
FROM pg_roles u
	LEFT JOIN pg_class t ON t.oid = to_regclass($1)
	LEFT JOIN pg_publication p ON p.pubname = $2
	LEFT JOIN pg_publication_rel r ON r.prpubid = p.oid AND r.prrelid = t.oid
WHERE u.rolname = current_user`

// readState reads the state of the server, and checks its settings.
func (c *Conn) readState(ctx context.Context) (s state, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	result := c.conn.ExecPrepared(ctx, stateName, [][]byte{[]byte(c.table.Name), []byte(c.login.Publication)}, nil, nil).Read()
	if err = result.Err; err == nil && len(result.Rows) == 1 {
		err = json.Unmarshal(result.Rows[0][0], &s)
	}
	if err != nil {
		return s, fmt.Errorf("read the server's state: %w", err)
	}
	c.wasStandby = c.first.Started != "" && namesStandby(s.Standbys, c.config.RuntimeParams["application_name"])
	return s, c.findNeeds(&s).OrNil()
}

const (
	setWALLevel = "ALTER SYSTEM SET wal_level = logical;"
	restart     = "then restart PostgreSQL"
)

func (c *Conn) grantSelect() string {
	return "GRANT SELECT ON lease4, lease6, schema_version TO " + quoteName(c.login.User) + ";"
}

func (c *Conn) createPublication() string {
	return "CREATE PUBLICATION " + quoteName(c.login.Publication) + " FOR TABLE lease4, lease6;"
}

func (c *Conn) findNeeds(s *state) (needs sqllog.SetupError) {
	table, user, publication := c.table.Name, quoteName(c.login.User), quoteName(c.login.Publication)
	needs.AddIf(s.WALLevel != "logical", "wal_level is "+s.WALLevel+", not logical", setWALLevel, restart)
	needs.AddIf(namesStandby(s.Standbys, c.config.RuntimeParams["application_name"]),
		"with synchronous_standby_names = '"+s.Standbys+"' the agent would become a synchronous standby, and Kea would wait for it",
		"name only the real standbys there, each by its application_name")
	needs.AddIf(!s.MayReplicate, "the role "+user+" may not read the log", "ALTER ROLE "+user+" REPLICATION;")
	if s.OtherSchema != "" {
		needs.AddIf(true, "the role "+user+" does not find the table "+table+", which is in the schema "+s.OtherSchema,
			"GRANT USAGE ON SCHEMA "+s.OtherSchema+" TO "+user+";",
			"if that is not enough, add ?"+encodeOptions(url.Values{"search_path": {s.OtherSchema}})+" to the URL")
		return needs
	}
	if s.File == "" {
		needs.AddNoTable(c.table, c.login.Database)
		return needs
	}
	needs.AddIf(!s.MaySelect, "the role "+user+" may not read the table "+table, c.grantSelect())
	needs.CheckColumns(c.table, func(name string) bool { return slices.Contains(s.Columns, name) })
	needs.AddIf(!s.Ordinary, "the table "+table+" is unlogged or partitioned, so the log does not have its changes",
		"use Kea's own schema, or --control instead of --database")
	needs.AddIf(!s.HasKey, "the log does not name the deleted rows of "+table, "ALTER TABLE "+table+" REPLICA IDENTITY DEFAULT;")
	if s.Publication == "" {
		needs.AddIf(true, "there is no publication "+publication, c.createPublication())
		return needs
	}
	alter := "ALTER PUBLICATION " + publication
	needs.AddIf(!s.Published, "the publication "+publication+" lacks the table "+table, alter+" ADD TABLE "+table+";")
	needs.AddIf(!s.Whole, "the publication "+publication+" leaves out rows or columns of "+table, alter+" SET TABLE lease4, lease6;")
	needs.AddIf(!s.PublishesAllKinds, "the publication "+publication+" leaves out some kinds of change",
		alter+" SET (publish = 'insert, update, delete, truncate');")
	return needs
}

// findWarning returns sqllog.Server.Warning.
func (s *state) findWarning() string {
	var texts []string
	if s.Asynchronous {
		texts = append(texts, "synchronous_commit is off, so a crash of PostgreSQL loses the last leases, and their addresses are called free "+
			"while clients use them: set it to on")
	}
	if s.Version < 14 {
		texts = append(texts, fmt.Sprintf("with PostgreSQL %d, free IPv4 addresses may get no answer while the database is idle: upgrade to 14 or newer", s.Version))
	}
	return strings.Join(texts, "; ")
}

// namesStandby reports whether a value of synchronous_standby_names includes the application with this name.
func namesStandby(setting, name string) bool {
	words := strings.FieldsFunc(setting, func(r rune) bool { return strings.ContainsRune(" \t\n,()\"", r) })
	return slices.ContainsFunc(words, func(w string) bool { return w == "*" || strings.EqualFold(w, name) })
}

var plainName = regexp.MustCompile(`^[a-z_][a-z0-9_]*$`)

// quoteName returns a name as SQL needs it.
func quoteName(name string) string {
	if plainName.MatchString(name) {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

// checkState is readState, but also fails if the log may have missed changes since the connection was opened.
func (c *Conn) checkState(ctx context.Context) (state, error) {
	s, err := c.readState(ctx)
	switch {
	case err != nil:
	case s.File != c.first.File:
		err = &sqllog.DoubtError{Reason: "the table " + c.table.Name + " was emptied (TRUNCATE), replaced or rewritten"}
	case s.Publication != c.first.Publication: // it may have lacked the table for a moment
		err = &sqllog.DoubtError{Reason: "the publication " + c.login.Publication + " was changed"}
	}
	return s, err
}

// Describe implements sqllog.Conn.
func (c *Conn) Describe(ctx context.Context) (sqllog.Server, error) {
	s, err := c.checkState(ctx)
	return sqllog.Server{Address: c.address, Warning: s.findWarning(), History: s.System + " " + s.Timeline, Process: s.Started, Data: s.File}, err
}

// emitMessage commits an empty message to the log, and returns its position. The commit waits for the disk, but for no standby. A setting for the
// whole connection would hide that of the server from stateQuery.
const emitMessage = "SELECT pg_logical_emit_message(true, 'leasehold', ''), set_config('synchronous_commit', 'local', true)"

// FindEnd implements sqllog.Conn. The server sends only the part of its log that is on disk. With synchronous_commit = off, a confirmed commit may be
// after that part for some time. FindEnd then commits an empty message, which writes the log at once, and changes no table.
func (c *Conn) FindEnd(ctx context.Context) (sqllog.Position, error) {
	s, err := c.checkState(ctx)
	if err != nil {
		return 0, err
	}
	flushed, err := pglogrepl.ParseLSN(s.Flushed)
	if c.checked.Store(uint64(flushed)); err != nil || s.Inserted == s.Flushed {
		return sqllog.Position(flushed), err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	results, err := c.conn.Exec(ctx, emitMessage).ReadAll()
	if err != nil {
		return 0, fmt.Errorf("have the server write its log: %w", err)
	}
	end, err := pglogrepl.ParseLSN(string(results[0].Rows[0][0]))
	return sqllog.Position(end), err
}
