// Package storage manages the data directory of a node: its identity, the Raft log with term and vote, and the snapshots. All files are
// verified, and opening a directory with damaged files fails. After a failed write to the log file, all further writes are refused.
//
// A node calls LoadIdentity, Open and Storage.StartRaft. Offline, OpenStopped opens a directory for inspection or recovery, and
// Create builds a directory from a saved snapshot. cluster/DESIGN.md gives the reasons.
package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/raftlogger"
	"github.com/leasehold/leasehold/cluster/raftlog"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/host"
)

// The files of a data directory.
const (
	identityFile = "identity.json"
	logFile      = "raft.db"
	snapshotsDir = "snapshots"
)

const (
	retainSnapshots = 2
	// minSnapshotLog is how many octets the log must grow by before a snapshot is worthwhile, even for a small state. This is about two million changes.
	minSnapshotLog = 48 << 20
)

// Storage is an open data directory: what Raft keeps on disk.
type Storage struct {
	dir       string
	bolt      *raftlog.Log
	log       *logStore
	cached    *raft.LogCache
	values    *stableStore
	stable    *voteStore // on top of values
	snapshots *snapshotStore
}

// Options is what a Storage works with.
type Options struct {
	Logger *slog.Logger
	// Failed is called, once, with the first error of the disk with the log; nil: only the caller that meets the error gets it.
	Failed func(error)
	Host   *host.Host // has the disk; nil: this machine
}

// Open opens the Raft log and the snapshots in a data directory. Errors wrap raftlog.ErrDamaged, ErrNewer or ErrInUse where those apply.
func Open(dir string, o Options) (*Storage, error) {
	open := raftlog.Open
	if hadLog(dir) {
		open = raftlog.Reopen
	}
	bolt, err := open(filepath.Join(dir, logFile))
	if err != nil {
		return nil, withRepairHint(dir, err)
	}
	if o.Failed == nil {
		o.Failed = func(error) {}
	}
	s := &Storage{dir: dir, bolt: bolt}
	if err := s.open(o); err != nil {
		return nil, errors.Join(withRepairHint(dir, err), bolt.Close())
	}
	return s, nil
}

// OpenStopped opens the Raft log and the snapshots of a node that does not run. It makes none where there are none.
func OpenStopped(dir string, logger *slog.Logger) (Identity, *Storage, error) {
	id, err := readIdentity(dir)
	if err != nil {
		return Identity{}, nil, err
	}
	if _, err := os.Stat(filepath.Join(dir, logFile)); errors.Is(err, fs.ErrNotExist) {
		return Identity{}, nil, fmt.Errorf("%q has no %s: this node has nothing to recover from", dir, logFile)
	} else if err != nil {
		return Identity{}, nil, fmt.Errorf("look for raft log: %w", err)
	}
	st, err := Open(dir, Options{Logger: logger})
	if err != nil {
		return Identity{}, nil, fmt.Errorf("%w: if the node still runs, stop it first", err)
	}
	return id, st, nil
}

// assemble creates Raft's log store, stable store and snapshot store for the open log file s.bolt. It reads nothing from the disk.
func (s *Storage) assemble(o Options) error {
	dir, logger := s.dir, o.Logger
	disk := &disk{broken: o.Failed, host: o.Host, explain: func(err error) error {
		if errors.Is(err, raftlog.ErrDamaged) {
			err = withRepairHint(dir, err)
			logger.Error("node cannot continue; stopping it", "error", err) // now: Raft may be about to panic
		}
		return err
	}}
	s.log = &logStore{LogStore: s.bolt, disk: disk, rest: time.Sleep, shortening: make(chan struct{}, 1)}
	s.values = &stableStore{StableStore: s.bolt, disk: disk}
	s.stable = &voteStore{StableStore: s.values}
	var err error
	s.cached, err = raft.NewLogCache(logCacheEntries, s.log)
	if err != nil {
		return fmt.Errorf("make log cache: %w", err)
	}
	s.snapshots = &snapshotStore{dir: filepath.Join(dir, snapshotsDir), storage: s, logger: logger, rest: time.Sleep}
	return nil
}

func (s *Storage) open(o Options) error {
	dir, logger := s.dir, o.Logger
	if err := s.assemble(o); err != nil {
		return err
	}
	if err := removeUnfinished(filepath.Join(dir, snapshotsDir), logger); err != nil {
		return err
	}
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, retainSnapshots, raftlogger.New(logger, raftlogger.Options{}))
	if err != nil {
		return fmt.Errorf("open snapshots in %q: %w", dir, err)
	}
	s.snapshots.SnapshotStore = files
	newest, err := s.snapshots.verify()
	if err != nil {
		return err
	}
	if err := s.bolt.Require(newest.Index); err != nil {
		return err
	}
	s.log.noteSnapshot(newest.Index, newest.Term)
	if err := s.dropStale(newest.Index, newest.Term); err != nil { // a crash came between the snapshot and this
		return err
	}
	if err := s.dropFirstEntry(); err != nil {
		return err
	}
	return s.beginReplay(newest.Index)
}

// SnapshotIndex returns the index of the last log entry in the newest snapshot, or 0 if there is no snapshot.
func (s *Storage) SnapshotIndex() uint64 { return s.log.snapshotIndex() }

// HasState reports whether the node has a Raft log or a snapshot of its own.
func (s *Storage) HasState() (bool, error) {
	has, err := raft.HasExistingState(s.cached, s.stable, s.snapshots)
	if err != nil {
		return false, fmt.Errorf("look for raft state: %w", err)
	}
	return has, nil
}

// OnStore sets a function that gets the index of the log's last entry after each write. It is called before Raft starts.
func (s *Storage) OnStore(stored func(last uint64)) { s.log.stored = stored }

// Term returns the term of an entry of the node's log; false if it is not there.
func (s *Storage) Term(index uint64) (term uint64, ok bool) {
	var l raft.Log
	err := s.cached.GetLog(index, &l)
	return l.Term, err == nil
}

// Reaches reports whether the node's log has an entry. It first waits for a running deletion of old entries, which may include this one.
func (s *Storage) Reaches(index uint64) bool {
	s.log.shortening <- struct{}{}
	defer func() { <-s.log.shortening }()
	_, ok := s.Term(index)
	return ok
}

// beginReplay notes which part of the Raft log the node will replay, so that its octets count as written since the newest snapshot, which
// is of the entry with the index.
func (s *Storage) beginReplay(snapshot uint64) error {
	last, err := s.bolt.LastIndex()
	if err != nil {
		return fmt.Errorf("look for the log to replay: %w", err)
	}
	s.log.replayed.Store(snapshot + 1)
	s.log.last = last
	return nil
}

// SnapshotDue reports whether it is time for another snapshot. A snapshot is due when the log has grown by three times the size of the newest snapshot, and
// by at least minSnapshotLog. It is always due when the log has grown by "most" octets.
//
// A change takes about 24 octets in the log, and a lease takes about 27 octets in a snapshot. So after a kill, a node replays up to about three changes for
// each lease. More snapshots would shorten the replay, but cost memory, time and disk writes.
func (s *Storage) SnapshotDue(most int64) (bool, error) {
	grown := s.log.bytes.Load()
	if s.snapshots.damaged.Load() {
		return true, nil // memory has what the disk no longer has
	}
	if s.snapshots.owed.Load() {
		return true, nil
	}
	if grown >= most || grown < minSnapshotLog {
		return grown >= most, nil
	}
	metas, err := s.snapshots.List()
	if err != nil {
		return false, fmt.Errorf("list snapshots: %w", err)
	}
	return len(metas) == 0 || grown >= 3*metas[0].Size, nil
}

// Close closes the log's file. Raft must have been shut down.
func (s *Storage) Close() error { return s.bolt.Close() }

// Stores are the three stores that Raft takes.
func (s *Storage) Stores() (raft.LogStore, raft.StableStore, raft.SnapshotStore) {
	return s.cached, s.stable, s.snapshots
}

// StartRaft starts a Raft server on the stores, and opens the state of the newest snapshot; nil: there is none. The caller restores it while
// Raft runs, so conf must have NoSnapshotRestoreOnStart.
func (s *Storage) StartRaft(conf *raft.Config, machine raft.FSM, tr raft.Transport) (*raft.Raft, *SnapshotReader, error) {
	newest, err := s.snapshots.openNewest()
	if errors.Is(err, fsm.ErrVersion) {
		err = cmp.Or(s.snapshots.checkNewest(), err)
	}
	if err != nil {
		return nil, nil, withRepairHint(s.dir, fmt.Errorf("start raft on %q: %w", s.dir, err))
	}
	r, err := s.newRaft(conf, machine, tr)
	if err != nil && newest != nil {
		return nil, nil, errors.Join(err, newest.file.Close())
	}
	return r, newest, err
}

// newRaft is raft.NewRaft with errors that name the damaged file. Raft panics on a log that it cannot read.
func (s *Storage) newRaft(conf *raft.Config, machine raft.FSM, tr raft.Transport) (r *raft.Raft, err error) {
	defer func() {
		if p := recover(); p != nil {
			if err = s.Err(); err == nil {
				panic(p)
			}
		}
	}()
	r, err = raft.NewRaft(conf, machine, s.cached, s.stable, s.snapshots, tr)
	if err == nil {
		s.values.started.Store(true)
		return r, nil
	}
	err = fmt.Errorf("start raft on %q: %w", s.dir, err)
	if damage := s.snapshots.failed.Load(); damage != nil {
		return nil, withRepairHint(s.dir, fmt.Errorf("%w: %w", err, *damage))
	}
	return nil, err
}

// LogSinceSnapshot is how many octets of log were written since the newest snapshot was begun (after), and how many the snapshots that are
// being written will replace (pending).
func (s *Storage) LogSinceSnapshot() (after, pending int64) {
	pending = s.snapshots.covering.Load() // first: a snapshot that is given up adds to the other count before it takes from this one
	return s.log.bytes.Load(), pending
}

// HurrySnapshots makes snapshots be written without rests from now on, for a node that is about to stop.
func (s *Storage) HurrySnapshots() { s.snapshots.hurry.Store(true) }

// AbortSnapshots makes the writing of snapshots, and the reading of the one from StartRaft, fail with ErrStopping from now on.
func (s *Storage) AbortSnapshots() { s.snapshots.ending.Store(true) }
