package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/raftlogger"
	"github.com/leasehold/leasehold/cluster/raftlog"
)

const (
	retainSnapshots = 2
	logCacheEntries = 128
	deleteChunk     = 256      // log entries deleted in one transaction, which holds up writes
	minSnapshotLog  = 64 << 20 // octets of log that are worth a snapshot, however small the state is
	keptSnapshots   = 2        // times Config.SnapshotBytes of log are kept for a follower that catches up
	diskPatience    = 2        // election timeouts that a leader's disk may stand still before another is to be elected
)

// stores is what Raft keeps on disk.
type stores struct {
	bolt      *raftlog.Log
	log       *logStore
	cached    *raft.LogCache
	stable    *stableStore
	snapshots *snapshotStore
}

// openStores opens the Raft log and the snapshots in the node's data directory, and refuses what is damaged. broken is called, once, with
// the first error of the disk.
func openStores(dir string, logger *slog.Logger, broken func(error)) (*stores, error) {
	path := filepath.Join(dir, logFile)
	open := raftlog.Open
	if hadLog(dir) {
		open = raftlog.Reopen
	}
	bolt, err := open(path)
	if err != nil {
		return nil, withRepairHint(dir, err)
	}
	s := &stores{bolt: bolt}
	if err := s.open(dir, logger, broken); err != nil {
		return nil, errors.Join(withRepairHint(dir, err), bolt.Close())
	}
	return s, nil
}

// hadLog reports whether the identity in the data directory says that the node had a log. An identity that cannot be read is for others to
// tell of.
func hadLog(dir string) bool {
	var id Identity
	b, err := os.ReadFile(filepath.Join(dir, identityFile))
	return err == nil && json.Unmarshal(b, &id) == nil && (id.HasLog || id.ClusterID != "")
}

// damageError is an error about damage that says what to do.
type damageError struct{ error }

// Unwrap returns what is damaged in the node's files.
func (r damageError) Unwrap() error { return r.error }

// withRepairHint adds to an error about damaged files of the node what the operator can do, once.
func withRepairHint(dir string, err error) error {
	if _, told := errors.AsType[damageError](err); told || !errors.Is(err, raftlog.ErrDamaged) {
		return err
	}
	return damageError{fmt.Errorf("%w. The node does not run with damaged files. %s", err, repairHint(dir))}
}

func repairHint(dir string) string {
	return fmt.Sprintf("If the other nodes run, %s; if they do not, keep a copy and see docs/recovery.md", joinAgain(dir))
}

// joinAgain tells what to do with a node that cannot go on while others do. With bootstrap_expect 1, and if cluster.join names nobody else, it would
// create a second cluster.
func joinAgain(dir string) string {
	return fmt.Sprintf("set cluster.bootstrap_expect: 0 and empty %q so that the node joins again with a new id", dir)
}

// start starts the node's Raft server from its log and snapshots on disk. Raft panics on a log that it cannot read, and does not tell which
// file it was.
func (s *stores) start(dir string, begin func() (*raft.Raft, error)) (r *raft.Raft, err error) {
	defer func() {
		if p := recover(); p != nil && s.log.disk.told.Load() == nil {
			panic(p)
		} else if p != nil {
			err = *s.log.disk.told.Load()
		}
	}()
	r, err = begin()
	if err == nil {
		s.stable.started.Store(true)
		return r, nil
	}
	err = fmt.Errorf("start raft on %q: %w", dir, err)
	if damage := s.snapshots.failed.Load(); damage != nil {
		return nil, withRepairHint(dir, fmt.Errorf("%w: %w", err, *damage))
	}
	return nil, err
}

func (s *stores) open(dir string, logger *slog.Logger, broken func(error)) error {
	disk := &disk{broken: broken, tell: func(err error) error {
		if errors.Is(err, raftlog.ErrDamaged) {
			err = withRepairHint(dir, err)
			logger.Error("node cannot continue; stopping it", "error", err) // now: Raft may be about to panic
		}
		return err
	}}
	s.log = &logStore{LogStore: s.bolt, disk: disk, rest: time.Sleep}
	s.stable = &stableStore{StableStore: &voteStore{StableStore: s.bolt}, disk: disk}
	var err error
	if s.cached, err = raft.NewLogCache(logCacheEntries, s.log); err != nil {
		return fmt.Errorf("make log cache: %w", err)
	}
	if err := removeUnfinished(filepath.Join(dir, snapshotsDir), logger); err != nil {
		return err
	}
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, retainSnapshots, raftlogger.New(logger, raftlogger.Options{}))
	if err != nil {
		return fmt.Errorf("open snapshots in %q: %w", dir, err)
	}
	s.snapshots = &snapshotStore{SnapshotStore: files, dir: filepath.Join(dir, snapshotsDir), stores: s, logger: logger, rest: time.Sleep}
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
	return s.beginReplay(newest.Index)
}

// hasState reports whether the node has a Raft log or a snapshot of its own.
func (s *stores) hasState() (bool, error) {
	has, err := raft.HasExistingState(s.cached, s.stable, s.snapshots)
	if err != nil {
		return false, fmt.Errorf("look for raft state: %w", err)
	}
	return has, nil
}

// term returns the term of an entry of the node's log; false if it is not there.
func (s *stores) term(index uint64) (term uint64, ok bool) {
	var l raft.Log
	err := s.cached.GetLog(index, &l)
	return l.Term, err == nil
}

// reaches reports whether the node's log has an entry. It first waits for a running deletion of old entries, which may include this one.
func (s *stores) reaches(index uint64) bool {
	s.log.shortening.Lock()
	defer s.log.shortening.Unlock()
	_, ok := s.term(index)
	return ok
}

// beginReplay notes which part of the Raft log the node will replay, so that its octets count as written since the newest snapshot, which
// is of the entry with the index.
func (s *stores) beginReplay(snapshot uint64) error {
	last, err := s.bolt.LastIndex()
	if err != nil {
		return fmt.Errorf("look for the log to replay: %w", err)
	}
	s.log.replayed.Store(snapshot + 1)
	s.log.last = last
	return nil
}

// snapshotDue reports whether the log has grown so much since the newest snapshot that it is time for another: by as many octets
// as that has, within bounds. So a node replays about as much as it restores, and writes about twice what the log has.
func (s *stores) snapshotDue(most int64) (bool, error) {
	grown := s.log.bytes.Load()
	if s.snapshots.damaged.Load() {
		return true, nil // memory has what the disk no longer has
	}
	if grown >= most || grown < minSnapshotLog {
		return grown >= most, nil
	}
	metas, err := s.snapshots.List()
	if err != nil {
		return false, fmt.Errorf("list snapshots: %w", err)
	}
	return len(metas) == 0 || grown >= metas[0].Size, nil
}

// logStore counts what is written to the log, and ends the node when the disk fails.
type logStore struct {
	raft.LogStore
	disk  *disk
	rest  func(time.Duration)
	bytes atomic.Int64 // written since the newest snapshot was begun

	written  atomic.Int64             // octets, since the node began
	kept     atomic.Int64             // the value of written when the node began to keep its log for a follower
	snapshot atomic.Pointer[raft.Log] // index and term of the newest snapshot's last entry; nil: none
	replayed atomic.Uint64            // the next entry whose replay is to be counted
	last     uint64                   // the newest entry at the start

	needed     func() (index uint64, ok bool) // the first entry that a leader keeps for a server that is catching up; nil: it keeps none
	shortening sync.Mutex                     // held from the call of needed until the entries before that are deleted
}

// GetLog has package raftlog read an entry for Raft. The first time that one from before the start is read, in order, it counts as written.
// One that is damaged ends the node: in some places Raft would go on without it, in others it panics, so the reason is told first.
func (s *logStore) GetLog(index uint64, l *raft.Log) error {
	if err := s.LogStore.GetLog(index, l); err != nil {
		if errors.Is(err, raftlog.ErrDamaged) {
			err = s.disk.fail(err)
		}
		if errors.Is(err, raft.ErrLogNotFound) && s.endsSnapshot(index) {
			*l = *s.snapshot.Load()
			return nil
		}
		return err
	}
	if index <= s.last && s.replayed.CompareAndSwap(index, index+1) {
		s.bytes.Add(int64(len(l.Data) + len(l.Extensions)))
	}
	return nil
}

// endsSnapshot reports whether the entry is not in the Raft log because a snapshot that was installed ends with it. Raft knows its term
// while nothing is after it, and forgets it then: a leader that has to send what is after it once more was refused, went back through its
// whole log, sent the same snapshot again, and so on until it had a newer one. Whoever asks wants the term alone: the entry is not sent to
// others, because the one before it, which would have to match first, is not in the log either.
func (s *logStore) endsSnapshot(index uint64) bool {
	end := s.snapshot.Load()
	if end == nil || end.Index != index {
		return false
	}
	var before raft.Log
	return errors.Is(s.LogStore.GetLog(index-1, &before), raft.ErrLogNotFound)
}

// snapshotIndex is the index of the newest snapshot's last entry; 0: there is none.
func (s *logStore) snapshotIndex() uint64 {
	if end := s.snapshot.Load(); end != nil {
		return end.Index
	}
	return 0
}

// noteSnapshot notes with which log entry the newest snapshot ends, for endsSnapshot.
func (s *logStore) noteSnapshot(index, term uint64) {
	for end := s.snapshot.Load(); index > 0 && (end == nil || end.Index < index); end = s.snapshot.Load() {
		if s.snapshot.CompareAndSwap(end, &raft.Log{Index: index, Term: term}) { // one of the node's own may end meanwhile
			return
		}
	}
}

// StoreLog has package raftlog store one entry, unless the node's disk has failed.
func (s *logStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs has package raftlog store entries in one transaction, unless the node's disk has failed.
func (s *logStore) StoreLogs(logs []*raft.Log) error {
	n := 0
	for _, l := range logs {
		n += len(l.Data) + len(l.Extensions)
	}
	s.bytes.Add(int64(n))
	s.written.Add(int64(n))
	return s.disk.do("write raft log", func() error { return s.LogStore.StoreLogs(logs) })
}

// keeps reports whether the node keeps its log for a follower that is catching up. It stops after writing most octets meanwhile: if the
// follower reads the log more slowly than it grows, the log would fill this node's disk. That follower then needs another snapshot, and the
// count begins again.
func (s *logStore) keeps(catchesUp bool, most int64) bool {
	now := s.written.Load()
	if catchesUp && now-s.kept.Load() < most {
		return true
	}
	s.kept.Store(now)
	return false
}

// DeleteRange has package raftlog delete entries in several short transactions, so that writes need not wait long. A crash between two of
// them must leave no gap in the log. So entries that a snapshot has replaced are deleted from the oldest on, and entries at the end of the
// log from the newest back. "The end" can be the whole log, if it begins after the newest snapshot.
func (s *logStore) DeleteRange(first, last uint64) error {
	oldest, ferr := s.LogStore.FirstIndex()
	newest, lerr := s.LogStore.LastIndex()
	if err := errors.Join(ferr, lerr); err != nil || oldest == 0 {
		return err
	}
	first, last = max(first, oldest), min(last, newest) // Raft asks from 0 when there is no entry
	fromEnd := first > oldest || first > s.snapshotIndex()
	if s.needed != nil && !fromEnd {
		s.shortening.Lock()
		defer s.shortening.Unlock()
		if needed, ok := s.needed(); ok {
			last = min(last, needed-1) // the rest is deleted after the next snapshot
		}
	}
	for first <= last {
		begin, end := first, last
		if n := last - first + 1; n > deleteChunk && fromEnd {
			begin = last - deleteChunk + 1
		} else if n > deleteChunk {
			end = first + deleteChunk - 1
		}
		if err := s.deleteStep(begin, end); err != nil {
			return err
		}
		if fromEnd {
			last = begin - 1
		} else {
			first = end + 1
		}
	}
	return nil
}

// deleteStep deletes entries in one transaction. If new entries came meanwhile, it then rests for as long as it took, and leaves the disk and
// the processor to them. It does not rest if so many came that the deletion could fall behind. Only Raft's main goroutine writes entries,
// so a deletion on that goroutine never rests.
func (s *logStore) deleteStep(first, last uint64) error {
	begun := time.Now()
	before, berr := s.LogStore.LastIndex()
	err := s.disk.do("delete from raft log", func() error { return s.LogStore.DeleteRange(first, last) })
	after, aerr := s.LogStore.LastIndex()
	if err := cmp.Or(err, berr, aerr); err != nil {
		return err
	}
	if after > before && after-before <= deleteChunk/4 {
		s.rest(min(time.Since(begun), longestRest))
	}
	return nil
}

// stableStore ends the node when a term or vote cannot be written: Raft would go on with what it only remembers.
type stableStore struct {
	raft.StableStore
	disk    *disk
	started atomic.Bool // from now on Raft's main goroutine is the only one that writes
}

// Set has package raftlog write a value of Raft's own, such as its vote, unless the node's disk has failed.
func (s *stableStore) Set(key, v []byte) error {
	return s.disk.do("write raft vote", func() error { return s.StableStore.Set(key, v) })
}

// SetUint64 has package raftlog write a number of Raft's own. When that fails for the term, Raft panics, in its main goroutine, where
// nobody can catch it. The node is about to end in an orderly way then, and has told why: so the goroutine ends here, with all that it has
// deferred.
func (s *stableStore) SetUint64(key []byte, v uint64) error {
	err := s.disk.do("write raft term", func() error { return s.StableStore.SetUint64(key, v) })
	if err != nil && string(key) == keyCurrentTerm && s.started.Load() {
		runtime.Goexit()
	}
	return err
}

// dropStale deletes the log up to the last entry of a snapshot if it does not have that entry: then what it has was never
// committed, or nobody can tell. Raft keeps it (hashicorp/raft#697), refuses what follows the snapshot because of it, is sent
// the snapshot again, and so on; and once the node leads it would send others what was never committed. What is after the
// snapshot Raft itself compares with what the leader sends. A snapshot of the node's own has the log's entry and changes nothing.
func (s *stores) dropStale(index, term uint64) error {
	first, err := s.bolt.FirstIndex()
	if err != nil {
		return fmt.Errorf("look for the log before a snapshot: %w", err)
	}
	if first == 0 || first > index {
		return nil
	}
	var l raft.Log
	err = s.bolt.GetLog(index, &l)
	switch {
	case err == nil && l.Term == term:
		return nil
	case err != nil && !errors.Is(err, raft.ErrLogNotFound):
		return fmt.Errorf("compare the log with a snapshot: %w", err)
	}
	return s.cached.DeleteRange(first, index)
}
