package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// confirmEvery is how often the agent tells the server which part of the log it may delete.
const confirmEvery = time.Second

// follower reads the messages of the plugin pgoutput.
type follower struct {
	*snapshot
	handler   sqllog.Handler
	reached   pglogrepl.LSN
	confirmed time.Time

	tableID  uint32
	relation *pglogrepl.RelationMessage // of the table; nil until its first change
	at       []int                      // for each needed column, its place in relation
	change   sqllog.Change
	values   sqllog.Values
}

func (s *snapshot) Follow(ctx context.Context, h sqllog.Handler) error {
	names := "'" + strings.ReplaceAll(quoteName(s.of.login.Publication), "'", "''") + "'"
	options := pglogrepl.StartReplicationOptions{Mode: pglogrepl.LogicalReplication, PluginArgs: []string{"proto_version '1'", "publication_names " + names}}
	if err := pglogrepl.StartReplication(ctx, s.log, s.slot, s.position, options); err != nil {
		return fmt.Errorf("start reading the log: %w", err)
	}
	defer context.AfterFunc(ctx, func() { _ = s.log.Conn().Close() })() // once, because pgconn would watch ctx anew for each message
	f := &follower{snapshot: s, handler: h, tableID: s.of.first.Table, values: make(sqllog.Values, len(s.of.table.Columns))}
	for f.reach(s.position); ; {
		m, err := s.log.ReceiveMessage(context.Background())
		switch m := m.(type) {
		case *pgproto3.CopyData:
			if err := f.handleData(ctx, m.Data); err != nil {
				return err
			}
		case *pgproto3.CommandComplete: // at a shutdown, after the agent has confirmed the whole log
			return sqllog.ErrStopped
		case *pgproto3.ErrorResponse:
			err = pgconn.ErrorResponseToPgError(m)
		case *pgproto3.CopyDone:
			err = errors.New("the server has ended it")
		}
		if err != nil {
			return fmt.Errorf("read the log: %w", err)
		}
	}
}

func (f *follower) reach(p pglogrepl.LSN) {
	f.reached = max(f.reached, p)
	f.handler.Reach(sqllog.Position(f.reached))
}

// handleData handles one message of the replication protocol, and confirms the log when that is due.
func (f *follower) handleData(ctx context.Context, data []byte) error {
	asked := false
	if len(data) > 0 && data[0] == pglogrepl.PrimaryKeepaliveMessageByteID {
		m, err := pglogrepl.ParsePrimaryKeepaliveMessage(data[1:])
		if err != nil {
			return err
		}
		f.reach(m.ServerWALEnd)
		asked = m.ReplyRequested
	} else if err := f.handleLog(ctx, data); err != nil {
		return err
	}
	if !asked && time.Since(f.confirmed) < confirmEvery {
		return nil
	}
	// If the agent has just been made a synchronous standby, it must not confirm Kea's commits. But a server that shuts down asks until it has all.
	position := f.reached
	if f.confirmed = time.Now(); !asked {
		position = max(f.position, min(position, pglogrepl.LSN(f.of.checked.Load())))
	}
	if err := pglogrepl.SendStandbyStatusUpdate(ctx, f.log, pglogrepl.StandbyStatusUpdate{WALWritePosition: position}); err != nil {
		return fmt.Errorf("confirm the log: %w", err)
	}
	return nil
}

// parseLog parses a message of pgoutput.
func parseLog(data []byte) (m pglogrepl.Message, err error) {
	defer func() { // pglogrepl does not check all lengths
		if r := recover(); r != nil {
			err = fmt.Errorf("%v", r)
		}
	}()
	if data[0] != pglogrepl.XLogDataByteID {
		return nil, fmt.Errorf("unknown type %q", data[0])
	}
	x, err := pglogrepl.ParseXLogData(data[1:])
	if err != nil {
		return nil, err
	}
	return pglogrepl.Parse(x.WALData)
}

func (f *follower) handleLog(ctx context.Context, data []byte) error {
	m, err := parseLog(data)
	if err != nil {
		return &sqllog.DoubtError{Reason: "the log has a message that the agent cannot read: " + err.Error(), Recurs: true}
	}
	switch m := m.(type) {
	case *pglogrepl.BeginMessage:
		f.change.Time, f.change.Foreign = m.CommitTime, false
	case *pglogrepl.OriginMessage:
		f.change.Foreign = true
	case *pglogrepl.CommitMessage:
		if err := f.handler.Commit(); err != nil {
			return err
		}
		f.reach(m.TransactionEndLSN)
	case *pglogrepl.RelationMessage:
		return f.takeRelation(m)
	case *pglogrepl.InsertMessage:
		return f.passChange(ctx, m.RelationID, nil, m.Tuple)
	case *pglogrepl.UpdateMessage:
		return f.passChange(ctx, m.RelationID, m.OldTuple, m.NewTuple)
	case *pglogrepl.DeleteMessage:
		return f.passChange(ctx, m.RelationID, m.OldTuple, nil)
	case *pglogrepl.TruncateMessage:
		if slices.Contains(m.RelationIDs, f.tableID) {
			return &sqllog.DoubtError{Reason: "the table " + f.of.table.Name + " was emptied (TRUNCATE)"}
		}
	}
	return nil
}

// takeRelation finds the needed columns. The server describes a table before its first change, and again after its schema has changed.
func (f *follower) takeRelation(m *pglogrepl.RelationMessage) error {
	if m.RelationID != f.tableID {
		return nil
	}
	f.relation, f.at = m, f.at[:0]
	for _, name := range f.of.table.Columns {
		i := slices.IndexFunc(m.Columns, func(c *pglogrepl.RelationMessageColumn) bool { return c.Name == name })
		if f.at = append(f.at, i); i < 0 {
			return &sqllog.DoubtError{Reason: "the log no longer has the column " + name + " of the table " + f.of.table.Name}
		}
	}
	return nil
}

// passChange passes the change of a row to the handler. before has at least the key, and is nil if that has not changed.
func (f *follower) passChange(ctx context.Context, table uint32, before, after *pglogrepl.TupleData) error {
	if table != f.tableID {
		return nil
	}
	for _, row := range [...]*pglogrepl.TupleData{before, after} {
		if row != nil && (f.relation == nil || len(row.Columns) != len(f.relation.Columns)) {
			return &sqllog.DoubtError{Reason: "a row in the log does not fit the table " + f.of.table.Name, Recurs: true}
		}
	}
	if f.change.Key, f.change.Row = nil, nil; before != nil {
		f.change.Key = before.Columns[f.at[0]].Data
	}
	if after != nil {
		f.change.Row = f.values
		for i, at := range f.at {
			value, err := after.Columns[at].Data, error(nil)
			if after.Columns[at].DataType == pglogrepl.TupleDataTypeToast {
				if value, err = f.of.fetchValue(ctx, f.values[0], f.of.table.Columns[i]); err != nil {
					return err
				}
			}
			f.values[i] = convertValue(value, f.relation.Columns[at].DataType)
		}
	}
	return f.handler.Change(&f.change)
}

// fetchValue reads a large value that an UPDATE has not changed, and that the log therefore leaves out. If the value has changed since, or the row is
// gone, that change comes next.
func (c *Conn) fetchValue(ctx context.Context, key []byte, column string) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, sqllog.ConnectTimeout)
	defer cancel()
	query := "SELECT " + column + " FROM " + c.table.Name + " WHERE " + c.table.Columns[0] + " = $1"
	result := c.conn.ExecParams(ctx, query, [][]byte{key}, nil, nil, nil).Read()
	if result.Err != nil {
		return nil, fmt.Errorf("read the column %s of a changed row: %w", column, result.Err)
	}
	if len(result.Rows) == 0 {
		return nil, nil
	}
	return result.Rows[0][0], nil
}
