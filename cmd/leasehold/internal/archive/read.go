package archive

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// MaxHolders is how many holders, and how many gaps, an answer has at most.
const MaxHolders = 10_000

// File is an archive that is open for reading. It is safe for concurrent use.
type File struct {
	mu  sync.Mutex
	d   *database
	now func() time.Time
}

// Open opens an archive for reading, also while it is written.
func Open(path string) (*File, error) {
	if err := unix.Access(path, unix.R_OK); err != nil {
		return nil, fmt.Errorf("open the archive %s: %w", path, err)
	}
	const readOnly = "mode=ro&_pragma=writable_schema(on)" // writable_schema lets SQLite read the rest of a truncated file
	f, err := open(path, readOnly)
	if log, noLog := os.Stat(path + "-wal"); err != nil && (noLog != nil || log.Size() == 0) {
		return open(path, readOnly+"&immutable=1") // no archive is writing, and SQLite cannot create its shared files (no permission, or a full disk)
	}
	return f, err
}

func open(path, parameters string) (*File, error) {
	d, err := openDatabase(path, parameters)
	if err != nil {
		return nil, err
	}
	if err := d.transaction(d.prepareToRead); err != nil {
		return nil, errors.Join(err, d.db.Close())
	}
	return &File{d: d, now: time.Now}, nil
}

// Close closes the file.
func (f *File) Close() error { return f.d.db.Close() }
