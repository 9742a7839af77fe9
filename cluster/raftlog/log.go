package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"
)

var (
	// ErrDamaged is wrapped by every error about a corrupt file: its content differs from what was written.
	ErrDamaged = errors.New("damaged")
	// ErrKeyNotFound is returned for a key that the stable store does not have. Raft recognises this error by its message, so the message must
	// not change.
	ErrKeyNotFound = errors.New("not found")
	// ErrInUse is wrapped by the error of Open when another process has locked the file.
	ErrInUse = errors.New("another process has it open")
)

const lockTimeout = time.Second

// The buckets, and the keys that this package adds to bucket conf.
var (
	bucketLogs  = []byte("logs")
	bucketConf  = []byte("conf")
	keyExtent   = []byte("Extent")
	keySnapshot = []byte("Snapshot")
)

// Log is a raft.LogStore and a raft.StableStore in one file. It wraps a BoltStore of raft-boltdb, and adds checks that detect corruption of
// the file.
type Log struct {
	store    *raftboltdb.BoltStore
	db       *bbolt.DB // that of store
	path     string
	file     *os.File // opened for bbolt, which closes it
	pageSize int

	mu     sync.Mutex // held during every write
	spans  spans      // mu guards it
	conf   values     // mu guards it
	extent atomic.Pointer[extent]
	floor  atomic.Uint64 // the index of the newest snapshot: all later entries must exist
	wedged atomic.Bool   // bbolt panicked in a transaction that writes: the file cannot be closed any more
}

var (
	_ raft.LogStore    = (*Log)(nil)
	_ raft.StableStore = (*Log)(nil)
)

// Open verifies the structure of the Raft log file at path, and opens it. A missing or empty file becomes a new log. Errors may wrap
// ErrDamaged, ErrNewer or ErrInUse.
func Open(path string) (*Log, error) { return open(path, false, false) }

// Reopen is like Open, for a log that is known to have existed: a missing or empty file is reported as ErrDamaged.
func Reopen(path string) (*Log, error) { return open(path, true, false) }

// OpenReadOnly is like Reopen, but changes nothing in the file. All writes fail.
func OpenReadOnly(path string) (*Log, error) { return open(path, true, true) }

func open(path string, known, readOnly bool) (*Log, error) {
	found, err := inspectFile(path)
	if err == nil && known && found.created {
		err = damage(path, "it is empty, but had entries before")
	}
	if err != nil {
		return nil, err
	}
	if found.created {
		if err := createFile(path); err != nil {
			return nil, fmt.Errorf("create raft log %q: %w", path, err)
		}
	}
	l := &Log{path: path, pageSize: found.pageSize, conf: found.conf}
	l.floor.Store(math.MaxUint64)
	l.extent.Store(new(found.spans.extent(0)))
	err = l.lock(readOnly, func(o *bbolt.Options) (err error) {
		l.store, err = raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: o, MsgpackUseNewTimeFormat: true})
		return err
	})
	if err != nil {
		return nil, err
	}
	if l.db, err = databaseOf(l.store); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	if readOnly {
		l.spans = found.spans
		return l, nil
	}
	if err := l.begin(found.spans); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// lock opens the file through bbolt, which locks it, and keeps the descriptor so that this package can read pages directly.
func (l *Log) lock(readOnly bool, open func(*bbolt.Options) error) error {
	o := &bbolt.Options{ReadOnly: readOnly, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType, Timeout: lockTimeout}
	o.OpenFile = func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
		l.file, err = os.OpenFile(name, flag, mode)
		return l.file, err
	}
	err := l.guard(func() error { return open(o) })
	if errors.Is(err, ErrDamaged) && l.file != nil {
		return errors.Join(err, l.file.Close()) // bbolt panicked and left it open, and locked
	} else if errors.Is(err, bbolterrors.ErrTimeout) {
		return fmt.Errorf("open raft log %q: %w: %w", l.path, ErrInUse, err)
	} else if err != nil {
		return blame(l.path, err)
	}
	return nil
}

// begin checks the ends of the log against the term. Then it records the extent again, because raft-boltdb has made a transaction when it
// opened the file.
func (l *Log) begin(has spans) error {
	if len(has) > 0 {
		var first, last raft.Log
		if err := cmp.Or(l.GetLog(has[0].first, &first), l.GetLog(has[len(has)-1].last, &last)); err != nil {
			return err
		}
		term, err := l.GetUint64([]byte("CurrentTerm"))
		if err != nil && !errors.Is(err, ErrKeyNotFound) {
			return err
		}
		if first.Term > last.Term || last.Term > term {
			return l.damage("first entry is of term %d, last entry of term %d, current term %d", first.Term, last.Term, term)
		}
	}
	return l.write("open", func(tx uint64) (spans, error) { return has, l.announce(has.extent(tx + 1)) })
}

// Close closes the file and releases its lock.
func (l *Log) Close() error {
	if l.store == nil || l.wedged.Load() {
		return nil // only the end of the process closes it
	}
	return l.store.Close()
}

// closed reports whether an error says that the log was used after Close. That is no damage.
func closed(err error) bool { return errors.Is(err, bbolterrors.ErrDatabaseNotOpen) }

// Path returns the path that was given to Open.
func (l *Log) Path() string { return l.path }

// FirstIndex returns the index of the oldest entry, or 0 if the log is empty.
func (l *Log) FirstIndex() (uint64, error) { return l.extent.Load().first, nil }

// LastIndex returns the index of the newest entry, or 0 if the log is empty.
func (l *Log) LastIndex() (uint64, error) { return l.extent.Load().last, nil }

// Require checks that no log entry is missing after the newest snapshot. The argument floor is the index of that snapshot. Call Require
// once, before the log is used. From then on, if an entry after this index is missing, GetLog returns ErrDamaged instead of
// raft.ErrLogNotFound. Gaps up to this index are normal: Raft creates a gap when it installs a snapshot.
func (l *Log) Require(floor uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.spans) - 1; n >= 0 && l.spans[n].first > floor+1 {
		return l.damage("entries before %d are missing: the newest snapshot ends at entry %d", l.spans[n].first, floor)
	}
	l.floor.Store(floor)
	return nil
}

// Advance replaces the snapshot index that was given to Require with the index of a newer snapshot. Entries up to the new index may then be
// missing from the log. A lower index is ignored.
func (l *Log) Advance(floor uint64) {
	for old := l.floor.Load(); old < floor && !l.floor.CompareAndSwap(old, floor); old = l.floor.Load() {
	}
}

// damage returns an error that wraps ErrDamaged and names the file.
func (l *Log) damage(format string, args ...any) error { return damage(l.path, format, args...) }

func damage(path, format string, args ...any) error {
	return fmt.Errorf("raft log %q is %w: %w", path, ErrDamaged, fmt.Errorf(format, args...))
}

// guard calls do, and returns a panic of bbolt, or a disk error in its memory map, as ErrDamaged.
func (l *Log) guard(do func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = l.damage("%v", r)
		}
	}()
	return do()
}
