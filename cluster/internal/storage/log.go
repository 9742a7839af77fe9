package storage

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/raftlog"
)

const (
	logCacheEntries = 128
	deleteChunk     = 256 // log entries deleted in one transaction, which holds up writes
)

// logStore counts what is written to the log, and ends the node when the disk fails.
type logStore struct {
	raft.LogStore
	stored func(last uint64) // nil: nobody wants to know
	disk   *disk
	rest   func(time.Duration)
	bytes  atomic.Int64 // written since the newest snapshot was begun

	written  atomic.Int64             // octets, since the node began
	kept     atomic.Int64             // the value of written when the node began to keep its log for a follower
	snapshot atomic.Pointer[raft.Log] // index and term of the newest snapshot's last entry; nil: none
	replayed atomic.Uint64            // the next entry whose replay is to be counted
	last     uint64                   // the newest entry at the start

	needed     func() (index uint64, ok bool) // the first entry that a leader keeps for a server that is catching up; nil: it keeps none
	shortening chan struct{}                  // full from the call of needed until the entries before that are deleted. A mutex would stop a simulated clock
}

// GetLog has package raftlog read an entry for Raft. The first time that one from before the start is read, in order, it counts as written.
// One that is damaged ends the node: in some places Raft would go on without it, in others it panics, so the reason is logged first.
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
	err := s.disk.do("write raft log", writeSyncs, func() error { return s.LogStore.StoreLogs(logs) })
	if err == nil && s.stored != nil && len(logs) > 0 {
		s.stored(logs[len(logs)-1].Index)
	}
	return err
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
		s.shortening <- struct{}{}
		defer func() { <-s.shortening }()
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
	err := s.disk.do("delete from raft log", deleteSyncs, func() error { return s.LogStore.DeleteRange(first, last) })
	after, aerr := s.LogStore.LastIndex()
	if err := cmp.Or(err, berr, aerr); err != nil {
		return err
	}
	if after > before && after-before <= deleteChunk/4 {
		s.rest(min(time.Since(begun), longestRest))
	}
	return nil
}

// dropStale deletes the log up to the last entry of a snapshot if it does not have that entry: then what it has was never
// committed, or nobody can know. Raft keeps it (hashicorp/raft#697), refuses what follows the snapshot because of it, is sent
// the snapshot again, and so on; and once the node leads it would send others what was never committed. What is after the
// snapshot Raft itself compares with what the leader sends. A snapshot of the node's own has the log's entry and changes nothing.
func (s *Storage) dropStale(index, term uint64) error {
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

// KeepLog makes a leader keep the entries that a follower needs, until most octets were written meanwhile. need is called before each
// deletion of old entries; first is the first entry that the follower needs, if one catches up. Call KeepLog before StartRaft.
func (s *Storage) KeepLog(most int64, need func() (leads bool, first uint64, catchesUp bool)) {
	s.log.needed = func() (uint64, bool) {
		leads, index, catchesUp := need() // only a leader keeps entries for others: a follower may have to delete entries that were never committed
		ok := s.log.keeps(leads && catchesUp, most)
		if end := s.log.snapshot.Load(); leads && end != nil && (!ok || end.Index < index) {
			index, ok = end.Index, true // after sending the newest snapshot, the leader needs the snapshot's last entry to continue
		}
		return index, ok
	}
}
