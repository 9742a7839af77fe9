package mysql

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/client"
	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// follower reads the events of the binary log.
type follower struct {
	of      *Conn
	handler sqllog.Handler
	place
	open     bool  // the current transaction has changed the table
	err      error // the first error of HandleEvent, as it was: the library wraps it
	change   sqllog.Change
	row, key *row
	text     []byte
}

func (s *snapshot) Follow(ctx context.Context, h sqllog.Handler) error {
	c, k := s.of, new(link)
	f := &follower{of: c, handler: h, place: s.place, row: c.newRow(), key: c.newRow()}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	config := replication.BinlogSyncerConfig{
		ServerID: 1<<31 | rand.Uint32(), // the server throws out a reader when another comes with the same id
		Flavor:   gomysql.MySQLFlavor, Host: c.endpoint.address, User: c.login.User, Password: c.login.Password, TLSConfig: c.endpoint.tls,
		Logger: slog.New(slog.DiscardHandler), TimestampStringLocation: time.UTC, VerifyChecksum: true, DisableRetrySync: true,
		HeartbeatPeriod: time.Second, // only by sending does the server notice that the reader is gone
		ReadTimeout:     sqllog.Patience,
		EventCacheCount: 1, SynchronousEventHandler: f, RowsEventDecodeFunc: f.decodeRows,
		// Close would connect again, and kill a connection by its number. After a failover, that is the number of another one.
		Dialer: func(context.Context, string, string) (_ net.Conn, err error) {
			if k.socket != nil {
				return nil, net.ErrClosed
			}
			if k.socket, err = c.endpoint.dial(ctx); err == nil {
				context.AfterFunc(ctx, func() { _ = k.socket.Close() })
			}
			return k.socket, err
		},
		Option: func(conn *client.Conn) error {
			k.conn = conn
			return c.checkProcess(ctx, k)
		},
	}
	if c.mariaDB {
		config.Flavor = gomysql.MariaDBFlavor
	}
	syncer := replication.NewBinlogSyncer(config)
	stream, err := syncer.StartSync(gomysql.Position{Name: s.file, Pos: uint32(s.position)})
	if err == nil {
		_, err = stream.GetEvent(ctx) // it returns only errors, because f gets the events
	}
	cancel()
	syncer.Close()
	if f.err != nil {
		return f.err
	}
	if e, ok := errors.AsType[*replication.EventError](err); ok {
		return &sqllog.DoubtError{Reason: fmt.Sprintf("the binary log has an event that the agent cannot read: %v: %v", e.Header.EventType, e.Unwrap()), Recurs: true}
	}
	return c.explainRefusal(fmt.Errorf("read the binary log: %w", err))
}

func (f *follower) isTable(t *replication.TableMapEvent) bool {
	return strings.EqualFold(string(t.Table), f.of.table.Name) && f.of.isDatabase(string(t.Schema))
}

// decodeRows decodes only the rows of the table. The log has those of all databases.
func (f *follower) decodeRows(e *replication.RowsEvent, data []byte) error {
	at, err := e.DecodeHeader(data)
	if err != nil || !f.isTable(e.Table) {
		return err
	}
	return e.DecodeData(at, data)
}

// HandleEvent implements replication.EventHandler.
func (f *follower) HandleEvent(e *replication.BinlogEvent) error {
	if f.err = f.handleEvent(e); f.err != nil {
		return f.err
	}
	if next, ok := e.Event.(*replication.RotateEvent); ok {
		f.place, f.err = newPlace(string(next.NextLogName), next.Position)
	} else { // since MariaDB 11.4, the events inside a transaction have the position 0
		f.position = max(f.position, f.position>>32<<32|sqllog.Position(e.Header.LogPos))
	}
	if f.err == nil && !f.open {
		f.handler.Reach(f.position)
	}
	return f.err
}

func (f *follower) handleEvent(e *replication.BinlogEvent) error {
	switch event := e.Event.(type) {
	case *replication.RowsEvent:
		if f.isTable(event.Table) {
			return f.passRows(e.Header, event)
		}
	case *replication.XIDEvent:
		return f.commit()
	case *replication.QueryEvent:
		return f.handleStatement(string(event.Schema), string(event.Query))
	case *replication.ExecuteLoadQueryEvent: // the library does not say which table is loaded
		return f.handleStatement(f.of.login.Database, "LOAD")
	case *replication.TransactionPayloadEvent:
		for _, inner := range event.Events {
			if err := f.handleEvent(inner); err != nil {
				return err
			}
		}
	case *replication.GenericEvent:
		return f.checkOther(e.Header)
	}
	return nil
}

func (f *follower) commit() error {
	f.open = false
	return f.handler.Commit()
}

// checkOther returns an error for an event that the library does not know, unless it cannot change a table.
func (f *follower) checkOther(h *replication.EventHeader) error {
	switch h.EventType {
	case replication.STOP_EVENT, replication.RAND_EVENT, replication.USER_VAR_EVENT, replication.APPEND_BLOCK_EVENT, replication.DELETE_FILE_EVENT,
		replication.TRANSACTION_CONTEXT_EVENT, replication.VIEW_CHANGE_EVENT, replication.MARIADB_START_ENCRYPTION_EVENT:
		return nil
	case replication.XA_PREPARE_LOG_EVENT: // its rows are in the log before it is decided
		if !f.open {
			return nil
		}
	}
	if h.Flags&replication.LOG_EVENT_IGNORABLE_F != 0 {
		return nil
	}
	return &sqllog.DoubtError{Reason: fmt.Sprintf("the binary log has an event that the agent cannot follow: %v (type %d)", h.EventType, h.EventType), Recurs: true}
}

// passRows passes the changed rows to the handler.
func (f *follower) passRows(h *replication.EventHeader, e *replication.RowsEvent) error {
	if int(e.ColumnCount) != len(f.of.first.columns) {
		return &sqllog.DoubtError{Reason: "the table " + f.of.table.Name + " was altered, or has hidden columns", Recurs: true}
	}
	for _, skipped := range e.SkippedColumns {
		if len(skipped) > 0 {
			return &sqllog.DoubtError{Reason: "the binary log has only a part of a row: a connection does not use binlog_row_image = FULL (restart Kea)", Recurs: true}
		}
	}
	f.open, f.change.Time = true, time.Unix(int64(h.Timestamp), 0)
	f.change.Foreign = (!f.of.first.server.Cluster || f.of.first.server.Replica) && uint64(h.ServerID) != f.of.first.id
	for rows := e.Rows; len(rows) > 0; {
		f.change.Key, f.change.Row = nil, nil
		if e.Type() != replication.EnumRowsEventTypeInsert {
			f.change.Key, rows = f.convertRow(f.key, rows[0], 1)[0], rows[1:]
		}
		if e.Type() != replication.EnumRowsEventTypeDelete {
			f.change.Row, rows = f.convertRow(f.row, rows[0], len(f.row.at)), rows[1:]
		}
		if err := f.handler.Change(&f.change); err != nil {
			return err
		}
	}
	return nil
}

// convertRow converts the first n needed columns of a row. Kea's numbers are unsigned, but the log does not always say so.
func (f *follower) convertRow(to *row, columns []any, n int) sqllog.Values {
	for i, at := range to.at[:n] {
		switch f.text = f.text[:0]; v := columns[at].(type) {
		case nil:
		case string:
			f.text = append(f.text, v...)
		case []byte:
			f.text = append(f.text, v...)
		case int8:
			f.text = strconv.AppendUint(f.text, uint64(uint8(v)), 10)
		case int32:
			f.text = strconv.AppendUint(f.text, uint64(uint32(v)), 10)
		default:
			f.text = fmt.Append(f.text, v)
		}
		to.set(i, f.text)
	}
	return to.values
}
