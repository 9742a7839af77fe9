package mysql

import (
	"context"
	"encoding/hex"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// snapshot implements sqllog.Snapshot.
type snapshot struct {
	of   *Conn
	rows *link // is in a transaction that sees the table as it was at the place
	place
}

const beginSnapshot = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"

// OpenSnapshot implements sqllog.Conn.
func (c *Conn) OpenSnapshot(ctx context.Context) (_ sqllog.Snapshot, err error) {
	s := &snapshot{of: c}
	if s.rows, err = c.connectAgain(ctx); err != nil {
		return nil, err
	}
	begin, noTimeLimit := s.beginLocked, "SET max_execution_time = 0"
	if c.mariaDB {
		begin, noTimeLimit = s.beginUnlocked, "SET max_statement_time = 0"
	}
	if err = s.rows.run(ctx, noTimeLimit, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ"); err == nil {
		err = begin(ctx)
	}
	if err != nil {
		s.Close()
		return nil, c.explainRefusal(fmt.Errorf("take a snapshot: %w", err))
	}
	return s, nil
}

// run runs statements that return nothing.
func (k *link) run(ctx context.Context, statements ...string) error {
	for _, statement := range statements {
		if _, err := k.query(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// beginUnlocked begins the snapshot of MariaDB, which knows its place.
func (s *snapshot) beginUnlocked(ctx context.Context) error {
	if err := s.rows.run(ctx, beginSnapshot); err != nil {
		return err
	}
	status, err := s.rows.queryPairs(ctx, "SHOW STATUS LIKE 'binlog_snapshot_%'")
	if err == nil {
		s.place, err = parsePlace(status["binlog_snapshot_file"], status["binlog_snapshot_position"])
	}
	return err
}

// beginLocked begins the snapshot of MySQL. It reads the place while the table is locked, so Kea waits for two commands. Kea's writes go first while
// the agent waits for the lock. If the agent is frozen, the server frees the lock after a second.
func (s *snapshot) beginLocked(ctx context.Context) error {
	lock, err := s.of.connectAgain(ctx)
	if err != nil {
		return err
	}
	defer lock.close()
	if err := lock.run(ctx, "SET wait_timeout = 1, lock_wait_timeout = 8", "LOCK TABLES "+s.of.table.Name+" READ"); hasNumber(err, lockTimeout) {
		return fmt.Errorf("the table %s is never free of open transactions that write (see SHOW PROCESSLIST): %w", s.of.table.Name, err)
	} else if err != nil {
		return err
	}
	if err := s.rows.run(ctx, beginSnapshot); err != nil {
		return err
	}
	s.place, err = s.of.readEnd(ctx, lock) // it fails if the lock was lost meanwhile
	return err
}

func (s *snapshot) Position() sqllog.Position { return s.position }

func (s *snapshot) List(ctx context.Context, each func(sqllog.Values) error) error {
	defer s.Close() // an open snapshot keeps the server from cleaning up, and blocks an upgrade of the schema
	table, row := s.of.table, s.of.newRow()
	var text []byte
	var errEach error
	err := s.rows.watch(ctx, func() error {
		return s.rows.conn.ExecuteSelectStreaming("SELECT "+strings.Join(table.Columns, ", ")+" FROM "+table.Name, new(gomysql.Result),
			func(fields []gomysql.FieldValue) error {
				for i := range fields {
					text = appendField(text[:0], &fields[i])
					row.set(i, text)
				}
				errEach = each(row.values)
				return errEach
			}, nil)
	})
	if err != nil && errEach == nil {
		return fmt.Errorf("read the table %s: %w", table.Name, err)
	}
	return errEach
}

func (s *snapshot) Close() { s.rows.close() }

// appendField appends a value of a result as text; nothing for NULL.
func appendField(dst []byte, v *gomysql.FieldValue) []byte {
	switch v.Type {
	case gomysql.FieldValueTypeUnsigned:
		return strconv.AppendUint(dst, v.AsUint64(), 10)
	case gomysql.FieldValueTypeSigned:
		return strconv.AppendInt(dst, v.AsInt64(), 10)
	case gomysql.FieldValueTypeString:
		return append(dst, v.AsString()...)
	}
	return dst
}

// row builds sqllog.Values, and reuses their buffers.
type row struct {
	values sqllog.Values
	at     []int  // for each value, the place of its column in the table
	binary []bool // for each value
}

func (c *Conn) newRow() *row {
	r := &row{values: make(sqllog.Values, len(c.table.Columns))}
	for _, name := range c.table.Columns {
		at := c.first.findColumn(name)
		r.at, r.binary = append(r.at, at), append(r.binary, c.first.columns[at].binary)
	}
	return r
}

// set sets value number i from the server's text or octets.
func (r *row) set(i int, value []byte) {
	switch dst := r.values[i][:0]; {
	case !r.binary[i]:
		r.values[i] = append(dst, value...)
	case i == 0: // an IPv6 address. The log leaves out the zeros at its end
		var a [16]byte
		copy(a[:], value)
		r.values[i] = netip.AddrFrom16(a).AppendTo(dst)
	default:
		r.values[i] = hex.AppendEncode(dst, value)
	}
}
