package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// state is what the driver knows of a server and of the table.
type state struct {
	server      sqllog.Server
	id          uint64 // server_id, which the log has in each event that the server has committed itself
	readOnly    bool
	ignoresCase bool     // in the names of databases
	created     string   // when the table was created or last altered
	columns     []column // all columns of the table, in the order of the log
}

type column struct {
	name   string // in lower case
	binary bool
}

func isOn(value string) bool { return value != "" && value != "0" && value != "OFF" }

// readProcess returns sqllog.Server.Process. The two times are of the start of the statement, so their difference is exact.
func (k *link) readProcess(ctx context.Context) (string, error) {
	schema := "performance_schema"
	if k.isMariaDB() {
		schema = "information_schema"
	}
	rows, err := k.query(ctx, "SELECT @@server_id, @@hostname, @@port, @@datadir, (SELECT CAST(UNIX_TIMESTAMP() - variable_value AS SIGNED) FROM "+
		schema+".global_status WHERE variable_name = 'Uptime')")
	if err != nil {
		return "", fmt.Errorf("ask when the server has started: %w", err)
	}
	return fmt.Sprintf("%q", rows[0]), nil
}

// readState reads the state of the server, and checks its settings. The caller holds mu.
func (c *Conn) readState(ctx context.Context) (s state, err error) {
	c.checked = time.Now()
	settings, err := c.link.queryPairs(ctx, "SHOW GLOBAL VARIABLES WHERE variable_name IN ('log_bin', 'binlog_format', 'binlog_row_image', "+
		"'gtid_binlog_pos', 'gtid_slave_pos', 'log_slave_updates', 'log_replica_updates', 'lower_case_table_names', 'read_only', 'server_id', 'server_uuid', 'wsrep_on')")
	if err != nil {
		return s, fmt.Errorf("read the server's settings: %w", err)
	}
	status, err := c.link.queryPairs(ctx, "SHOW GLOBAL STATUS WHERE variable_name IN ('Com_truncate', 'Slaves_running', 'wsrep_cluster_state_uuid')")
	if err != nil {
		return s, fmt.Errorf("read the server's status: %w", err)
	}
	s.id, _ = strconv.ParseUint(settings["server_id"], 10, 32) // with 0, each change counts as that of another server
	s.readOnly, s.ignoresCase = isOn(settings["read_only"]), isOn(settings["lower_case_table_names"])
	s.server = sqllog.Server{Address: c.endpoint.address, History: cmp.Or(settings["server_uuid"], settings["server_id"])}
	s.server.Replica = isOn(status["slaves_running"])
	if cluster := status["wsrep_cluster_state_uuid"]; cluster != "" && settings["wsrep_on"] != "OFF" {
		s.server.History, s.server.Cluster = cluster, true
	}
	// MariaDB shows a stopped replica only with another right. But its newest commit is that of another server. A position is DOMAIN-SERVER-NUMBER.
	stopped := settings["gtid_slave_pos"] != "" && !strings.Contains(settings["gtid_binlog_pos"], "-"+settings["server_id"]+"-")
	s.server.WasReplica = stopped && !s.server.Cluster
	if s.server.Process, err = c.link.readProcess(ctx); err != nil {
		return s, err
	}
	_, errEnd := c.readEnd(ctx, c.link)
	errReplica, errTable := c.readReplica(ctx, &s), c.readTable(ctx, &s)
	// Without further rights, only the counter of all tables shows a TRUNCATE that the agent has not read in the log.
	s.server.Data = s.created + " " + status["com_truncate"]

	var needs sqllog.SetupError
	for _, err := range []error{errEnd, errReplica, errTable} {
		more, ok := errors.AsType[sqllog.SetupError](c.explainRefusal(err))
		if err != nil && !ok && !errors.Is(err, errNoLog) {
			return s, err
		}
		if len(more) > 0 && !slices.ContainsFunc(needs, func(n sqllog.Need) bool { return n.Cure == more[0].Cure }) {
			needs = append(needs, more...)
		}
	}
	needs.AddIf(!isOn(settings["log_bin"]), errNoLog.Error(),
		setOption("log_bin", "binlog_expire_logs_seconds = 259200 # or the log fills the disk", "log_bin_trust_function_creators = ON # for kea-admin")...)
	for _, want := range [][2]string{{"binlog_format", "ROW"}, {"binlog_row_image", "FULL"}} {
		is := cmp.Or(settings[want[0]], want[1]) // a server that has lost the setting has no other format
		needs.AddIf(is != want[1], want[0]+" is "+is+", not "+want[1], setOption(want[0]+" = "+want[1])...)
	}
	needs.AddIf((s.server.Cluster || s.server.Replica) && !isOn(cmp.Or(settings["log_replica_updates"], settings["log_slave_updates"])),
		"the binary log lacks what other servers commit", setOption("log_slave_updates")...)
	return s, needs.OrNil()
}

// setOption returns the cure for a setting. SET GLOBAL would not be enough: Kea's connections keep the value that they began with.
func setOption(lines ...string) []string {
	return append([]string{"write this below [mysqld] in the server's configuration, and restart the server:"}, lines...)
}

// readReplica finds out whether MySQL applies the log of another server. MariaDB says that in its status.
func (c *Conn) readReplica(ctx context.Context, s *state) error {
	if c.mariaDB {
		return nil
	}
	rows, err := c.link.query(ctx, "SHOW REPLICA STATUS")
	if hasNumber(err, badSyntax) {
		rows, err = c.link.query(ctx, "SHOW SLAVE STATUS")
	}
	if err != nil {
		return fmt.Errorf("ask whether the server is a replica: %w", err)
	}
	const applierRuns = 11 // the column Replica_SQL_Running
	s.server.WasReplica = len(rows) > 0
	s.server.Replica = slices.ContainsFunc(rows, func(row []string) bool { return len(row) > applierRuns && row[applierRuns] == "Yes" })
	return nil
}

// readTable reads the columns of the table, and checks them.
func (c *Conn) readTable(ctx context.Context, s *state) error {
	var needs sqllog.SetupError
	columns, err := c.link.query(ctx, "SHOW COLUMNS FROM "+c.table.Name)
	if hasNumber(err, noTable) {
		needs.AddNoTable(c.table, c.login.Database)
		return needs
	} else if err != nil {
		return fmt.Errorf("read the columns of the table %s: %w", c.table.Name, err)
	}
	for _, row := range columns {
		s.columns = append(s.columns, column{strings.ToLower(row[0]), strings.Contains(row[1], "binary") || strings.Contains(row[1], "blob")})
	}
	needs.CheckColumns(c.table, func(name string) bool { return s.findColumn(name) >= 0 })
	rows, err := c.link.query(ctx, "SELECT engine, create_time, table_type FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = '"+c.table.Name+"'")
	if err != nil {
		return fmt.Errorf("read the status of the table %s: %w", c.table.Name, err)
	}
	if len(rows) > 0 {
		s.created = rows[0][1]
		needs.AddIf(rows[0][2] == "SYSTEM VERSIONED", "the table "+c.table.Name+" has system versioning, so the log mixes old rows with the leases",
			"use --control instead of --database; or run this, which keeps the leases, but deletes their old versions:",
			"ALTER TABLE "+c.table.Name+" DROP SYSTEM VERSIONING;")
	}
	needs.AddIf(len(rows) == 0 || rows[0][0] != "InnoDB", "the table "+c.table.Name+" does not use InnoDB, so it has no snapshots",
		"ALTER TABLE "+c.table.Name+" ENGINE = InnoDB;")
	return needs.OrNil()
}

func (s *state) findColumn(name string) int {
	return slices.IndexFunc(s.columns, func(c column) bool { return c.name == name })
}

// checkState is readState, but also fails if the log may have missed changes since the connection was opened. An operator can keep statements out
// of the log, and a dump of MySQL does so.
func (c *Conn) checkState(ctx context.Context) (state, error) {
	s, err := c.readState(ctx)
	switch {
	case err != nil:
	case s.created != c.first.created || !slices.Equal(s.columns, c.first.columns):
		err = &sqllog.DoubtError{Reason: "the table " + c.table.Name + " was altered or replaced"}
	case s.server.Replica && !c.first.server.Replica || s.server.History != c.first.server.History:
		err = errors.New("the server has become a replica, or has joined another cluster")
	}
	return s, err
}

// explainRefusal adds the SQL for all rights to an error that says that one is missing.
func (c *Conn) explainRefusal(err error) error {
	var needs sqllog.SetupError
	user, database := "'"+strings.ReplaceAll(c.login.User, "'", "''")+"'@'%'", "`"+strings.ReplaceAll(c.login.Database, "`", "``")+"`"
	text := err
	if refusal, ok := errors.AsType[*gomysql.MyError](err); ok { // without the names of the library's functions
		text = refusal
	}
	cure := []string{"GRANT SELECT ON " + database + ".lease4 TO " + user + ";", "GRANT SELECT ON " + database + ".lease6 TO " + user + ";",
		"GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO " + user + ";"}
	if !c.mariaDB {
		cure = append(cure, "GRANT LOCK TABLES ON "+database+".* TO "+user+" /* only for MySQL */;")
	}
	switch {
	case c.link == nil && hasNumber(err, noLogin, noSocketLogin, hostRefused):
		needs.AddIf(true, "the server refuses the login: "+text.Error(),
			append([]string{"check the password; to set up a new user, run:", "CREATE USER " + user + " IDENTIFIED BY '...';"}, cure...)...)
	case hasNumber(err, noLogin, noDatabaseAccess, noTableAccess, noPrivilege):
		needs.AddIf(true, "the user "+c.login.User+" lacks a right: "+text.Error(), cure...)
	default:
		return err
	}
	return needs
}
