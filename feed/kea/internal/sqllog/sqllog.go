// Package sqllog is the contract between the input that reads Kea's SQL database and its drivers, which are the packages below this one. A driver
// turns one kind of database into a snapshot of a table, and a log of the changes after it. It knows nothing of leases.
package sqllog

import (
	"context"
	"errors"
	"strings"
	"time"
)

// Position is a place in the log of one server. It grows with each commit, unless an operator resets the log.
type Position uint64

// Table names the table that is read, and the columns that are needed. The first column is the primary key.
type Table struct {
	Name    string
	Columns []string
}

// Values has the columns of one row, in the order of Table.Columns, as record.TableParser takes them. They are valid only during the call.
type Values = [][]byte

// Server describes a database server. Except for Address and Warning, the texts are only compared.
type Server struct {
	Address string // for messages
	Warning string // what works, but should be changed
	History string // changes at a failover: the new server may lack what the old one had committed
	Process string // changes at a restart, and differs between two copies of a database
	Data    string // changes when the table may have been emptied or replaced

	Cluster bool // all servers with this History have the same data once FindEnd has returned, as in Galera
	Replica bool // the server applies the commits of another server, and may be behind it
	// WasReplica means that it has stopped that. Either it has taken the other's place, or it falls behind.
	WasReplica bool
}

// Conn is a connection to a server that takes writes. It is safe for concurrent use.
type Conn interface {
	// Describe returns the server as it is now.
	Describe(ctx context.Context) (Server, error)
	// FindEnd returns a position that is at or after each commit that the server has confirmed before the call. It also checks that the log still
	// has all changes of the table. Call it every second: a driver may let the server keep its log from there. With ErrStopped the position is valid.
	FindEnd(ctx context.Context) (Position, error)
	// OpenSnapshot takes a snapshot on the same server.
	OpenSnapshot(ctx context.Context) (Snapshot, error)
	Close()
}

// Snapshot is the table as it was at one position of the log. List and Follow may run side by side, each at most once.
type Snapshot interface {
	Position() Position
	// List calls each for every row.
	List(ctx context.Context, each func(Values) error) error
	// Follow passes the changes after Position to h, in the order of their commits, until ctx ends or an error occurs. It never returns nil.
	Follow(ctx context.Context, h Handler) error
	// Close frees all that the server keeps for the snapshot. Call it after List and Follow have returned.
	Close()
}

// Change is the change of one row.
type Change struct {
	Key     []byte    // the primary key of a row that was deleted, or that has got another key; else nil
	Row     Values    // the row after the change; nil if it was deleted
	Time    time.Time // of the commit, by the server's clock
	Foreign bool      // another server has committed the change
}

// Handler takes the log.
type Handler interface {
	Change(c *Change) error
	// Commit ends the changes of one transaction. It may be called without any.
	Commit() error
	// Reach says that all commits up to p were passed on. The first call comes as soon as the server has begun to send its log.
	Reach(p Position)
}

// ErrStopped means that the server takes no more writes, as before a planned switchover. From Follow it means that the whole log was
// passed on. From FindEnd it means that the position is the last.
var ErrStopped = errors.New("the server takes no more writes")

// DoubtError means that the table may have changed in a way that the log does not show row by row.
type DoubtError struct {
	Reason string
	// Recurs means that the operator must change something, or the error will come again although a new snapshot works.
	Recurs bool
}

// Error returns the reason.
func (e *DoubtError) Error() string { return e.Reason }

// Need is a setting or a right that the server lacks.
type Need struct {
	Problem string
	Cure    string // one line for each step; SQL ends with a semicolon
}

// SetupError lists all that the operator must change before the log can be trusted.
type SetupError []Need

// Error returns each problem, with its cure in brackets.
func (e SetupError) Error() string {
	var texts []string
	for _, n := range e {
		texts = append(texts, n.Problem+" ("+strings.ReplaceAll(n.Cure, "\n", " ")+")")
	}
	return strings.Join(texts, "; ")
}

// AddIf adds a need if the server lacks it.
func (e *SetupError) AddIf(lacks bool, problem string, cure ...string) {
	if lacks {
		*e = append(*e, Need{problem, strings.Join(cure, "\n")})
	}
}

// OrNil returns e, or nil if it is empty.
func (e SetupError) OrNil() error {
	if len(e) == 0 {
		return nil
	}
	return e
}

// CheckColumns adds a need if the server's table lacks a column of t.
func (e *SetupError) CheckColumns(t Table, has func(column string) bool) {
	var missing []string
	for _, c := range t.Columns {
		if !has(c) {
			missing = append(missing, c)
		}
	}
	e.AddIf(len(missing) > 0, "the table "+t.Name+" has no column "+strings.Join(missing, ", "),
		"the agent knows the schemas of Kea 2.2 to 3.3: upgrade Leasehold, or use --control instead of --database")
}

// AddNoTable adds the need for a table that does not exist.
func (e *SetupError) AddNoTable(t Table, database string) {
	e.AddIf(true, "the database "+database+" has no table "+t.Name, `write the "name" of Kea's "lease-database" into the URL; kea-admin db-init creates the tables`)
}

// Patience is how long a server keeps a connection, and what belongs to it, for an agent that is frozen or cut off.
const Patience = 30 * time.Second

// ConnectTimeout limits the attempt to connect to one host.
const ConnectTimeout = 5 * time.Second
