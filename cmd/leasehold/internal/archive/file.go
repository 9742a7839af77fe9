package archive

import (
	"cmp"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"time"

	"modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"

	"github.com/leasehold/leasehold/internal/leaseevent"
)

// Exactness is how far a recorded time may be from the true one. If two proofs are further apart, the time between them is a gap.
const Exactness = leaseevent.Exactness * time.Millisecond

// DefaultFile is the file that the packaged systemd unit writes.
const DefaultFile = "/var/lib/leasehold-archive/history.db"

const (
	exactMS = int64(leaseevent.Exactness)
	never   = int64(1) << 60 // a time in milliseconds that is later than all real times
)

// errDamaged means that the file is corrupt, or was not written by `leasehold archive`.
var errDamaged = errors.New("the file is damaged, or no archive (see docs/history.md)")

// wrapFileError adds the file's name and the probable cause to an error.
func wrapFileError(path string, err error) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*sqlite.Error](err); ok {
		switch e.Code() & 0xff {
		case codes.SQLITE_CORRUPT, codes.SQLITE_NOTADB, codes.SQLITE_ERROR: // SQLITE_ERROR means that a table or column is missing
			return fmt.Errorf("%s: %w: %w", path, errDamaged, err)
		case codes.SQLITE_FULL, codes.SQLITE_IOERR:
			return fmt.Errorf("%s: the disk is full, or fails: %w", path, err)
		}
	}
	return fmt.Errorf("%s: %w", path, err)
}

// database is one connection to an SQLite file. It remembers the first error, and its methods then do nothing. transaction and takeError
// return that error and clear it.
type database struct {
	path       string
	db         *sql.DB
	statements map[string]*sql.Stmt
	err        error
}

func openDatabase(path, parameters string) (*database, error) {
	db, err := sql.Open("sqlite", "file:"+url.PathEscape(path)+"?_pragma=busy_timeout(5000)&_pragma=cell_size_check(on)&"+parameters)
	if err != nil {
		return nil, wrapFileError(path, err)
	}
	db.SetMaxOpenConns(1)
	return &database{path: path, db: db, statements: map[string]*sql.Stmt{}}, nil
}

func (d *database) prepare(query string) (*sql.Stmt, bool) {
	if d.err == nil && d.statements[query] == nil {
		d.statements[query], d.err = d.db.Prepare(query)
	}
	return d.statements[query], d.err == nil
}

// exec runs a statement, and returns the id of the last inserted row and the number of changed rows.
func (d *database) exec(query string, args ...any) (id, changed int64) {
	if s, ok := d.prepare(query); ok {
		var r sql.Result
		if r, d.err = s.Exec(args...); d.err == nil {
			id, _ = r.LastInsertId() // neither can fail with SQLite
			changed, _ = r.RowsAffected()
		}
	}
	return id, changed
}

// scanEach returns an iterator over the rows of a query. Each iteration copies the columns of one row into targets. The loop body must not use
// the database.
func (d *database) scanEach(targets []any, query string, args ...any) func(yield func() bool) {
	return func(yield func() bool) {
		s, ok := d.prepare(query)
		if !ok {
			return
		}
		var rows *sql.Rows
		if rows, d.err = s.Query(args...); d.err != nil {
			return
		}
		for rows.Next() {
			if err := rows.Scan(targets...); err != nil {
				d.err = fmt.Errorf("%w: %w", errDamaged, err)
			}
			if d.err != nil || !yield() {
				break
			}
		}
		d.err = cmp.Or(d.err, rows.Err(), rows.Close())
	}
}

// scanOne scans the first row of a query into targets, and reports whether there is a row.
func (d *database) scanOne(targets []any, query string, args ...any) bool {
	for range d.scanEach(targets, query, args...) {
		return true
	}
	return false
}

// transaction runs work in a transaction, and rolls it back after an error.
func (d *database) transaction(work func()) error {
	d.exec("BEGIN")
	work()
	if d.exec("COMMIT"); d.err != nil {
		_, _ = d.db.Exec("ROLLBACK") // SQLite has often done so already
	}
	return d.takeError()
}

func (d *database) takeError() (err error) {
	err, d.err = d.err, nil
	return wrapFileError(d.path, err)
}
