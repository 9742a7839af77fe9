package postgres

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// snapshot implements sqllog.Snapshot.
type snapshot struct {
	of       *Conn
	log      *pgconn.PgConn // has the slot
	rows     *pgconn.PgConn // is in a transaction that sees the table as it was at the start of the slot
	slot     string
	position pglogrepl.LSN
}

// OpenSnapshot implements sqllog.Conn. It waits for the transactions that are writing at the time of the call.
func (c *Conn) OpenSnapshot(ctx context.Context) (_ sqllog.Snapshot, err error) {
	s := &snapshot{of: c, slot: "leasehold_" + strings.ToLower(rand.Text())}
	defer func() {
		if err != nil {
			s.Close()
		}
	}()
	if s.log, err = c.connectAgain(ctx, true); err != nil {
		return nil, err
	}
	if s.rows, err = c.connectAgain(ctx, false); err != nil {
		return nil, err
	}
	slot, err := pglogrepl.CreateReplicationSlot(ctx, s.log, s.slot, "pgoutput",
		pglogrepl.CreateReplicationSlotOptions{Temporary: true, Mode: pglogrepl.LogicalReplication, SnapshotAction: "EXPORT_SNAPSHOT"})
	const limitExceeded = "53400"
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && refusal.Code == limitExceeded {
		return nil, sqllog.SetupError{{Problem: "PostgreSQL has no room for another slot: " + refusal.Message,
			Cure: "raise max_replication_slots and max_wal_senders by two for each source of each agent\n" + restart}}
	} else if pgconn.Timeout(err) {
		return nil, fmt.Errorf("create a replication slot: the server waits for a transaction that has written and is still open (%s): %w",
			s.nameOldestTransaction(ctx), err)
	} else if err != nil {
		return nil, fmt.Errorf("create a replication slot: %w", err)
	}
	if s.position, err = pglogrepl.ParseLSN(slot.ConsistentPoint); err == nil {
		err = s.rows.Exec(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '"+slot.SnapshotName+"'").Close()
	}
	if err != nil {
		return nil, fmt.Errorf("take the snapshot of the slot: %w", err)
	}
	return s, nil
}

// oldestTransaction reads only columns that every role may see.
const oldestTransaction = `SELECT format('process %s in the database %I', pid, datname), age(backend_xid) FROM pg_stat_activity
	WHERE backend_xid IS NOT NULL AND datname IS NOT NULL
UNION ALL SELECT format('the prepared transaction %L in the database %I', gid, database), age(transaction) FROM pg_prepared_xacts
ORDER BY 2 DESC LIMIT 1`

// nameOldestTransaction says what a new slot waits for. ctx may have ended.
func (s *snapshot) nameOldestTransaction(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if result := s.rows.ExecParams(ctx, oldestTransaction, nil, nil, nil, nil).Read(); len(result.Rows) == 1 {
		return "the oldest: " + string(result.Rows[0][0])
	}
	return "see pg_stat_activity"
}

func (s *snapshot) Position() sqllog.Position { return sqllog.Position(s.position) }

func (s *snapshot) List(ctx context.Context, each func(sqllog.Values) error) error {
	defer closeConn(s.rows) // an open snapshot keeps the server from cleaning up, and blocks an upgrade of the schema
	table := s.of.table
	rows := s.rows.ExecParams(ctx, "SELECT "+strings.Join(table.Columns, ", ")+" FROM "+table.Name, nil, nil, nil, nil)
	values := make(sqllog.Values, len(table.Columns))
	for rows.NextRow() {
		for i, v := range rows.Values() {
			values[i] = convertValue(v, rows.FieldDescriptions()[i].DataTypeOID)
		}
		if err := each(values); err != nil {
			return err
		}
	}
	if _, err := rows.Close(); err != nil {
		return fmt.Errorf("read the table %s: %w", table.Name, err)
	}
	return nil
}

// convertValue returns the text of a value with the given type as sqllog.Values has it.
func convertValue(text []byte, dataType uint32) []byte {
	const bytea = 17
	if dataType == bytea {
		return bytes.TrimPrefix(text, []byte(`\x`))
	}
	return text
}

func (s *snapshot) Close() {
	closeConn(s.rows)
	closeConn(s.log)
}
