package storage

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/internal/host"
)

// How many syncs package raftlog waits for.
const (
	writeSyncs  = 2 // one transaction: its pages, and then its meta page
	deleteSyncs = 2 * writeSyncs
)

// disk remembers the first error of the disk with the Raft log. After a failed write nothing more is written: Raft may then believe that
// its log has entries that the disk lacks, and only a restart reads the log from the disk again.
type disk struct {
	failed  atomic.Pointer[error] // the first failed write; after it no write is tried
	first   atomic.Pointer[error] // the first error of any kind, which has ended the node
	broken  func(error)
	host    *host.Host
	explain func(error) error // adds to an error what the operator should do; nil: adds nothing

	mu    sync.Mutex
	busy  int       // writes under way
	moved time.Time // when the disk last made progress: a write ended, or one began while there was no other

	syncTimes []time.Duration // of one sync in each of the newest writes, the oldest first; mu guards it
}

// do has package raftlog write to the node's disk, unless a write has failed before.
func (d *disk) do(what string, syncs int, write func() error) error {
	if err := d.failed.Load(); err != nil {
		return *err
	}
	d.count(1)
	began := time.Now()
	err := d.host.Write(syncs, write)
	d.noteSync(time.Since(began) / time.Duration(syncs))
	d.count(-1)
	if err == nil {
		return nil
	}
	err = d.fail(fmt.Errorf("%s: %w", what, err))
	d.failed.CompareAndSwap(nil, &err)
	return err
}

// fail ends the node with the first error of the disk that has its Raft log, and returns the error as the operator should see it. After an
// error of reading, writes are still allowed: the disk has everything that Raft has written, and Raft must store votes and terms until it
// has stopped.
func (d *disk) fail(err error) error {
	if d.explain != nil {
		err = d.explain(err)
	}
	if d.first.CompareAndSwap(nil, &err) {
		d.broken(err)
	}
	return err
}

func (d *disk) count(n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.busy == 0 || n < 0 {
		d.moved = time.Now()
	}
	d.busy += n
}

// timedWrites is how many writes SyncTime looks at.
const timedWrites = 5

func (d *disk) noteSync(took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.syncTimes) == timedWrites {
		d.syncTimes = slices.Delete(d.syncTimes, 0, 1)
	}
	d.syncTimes = append(d.syncTimes, took)
}

// SyncTime returns how long one sync of the Raft log takes at present. It is a median, so a single stall does not count.
func (s *Storage) SyncTime() time.Duration {
	d := s.log.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	var sorted [timedWrites]time.Duration
	n := copy(sorted[:], d.syncTimes)
	slices.Sort(sorted[:n])
	return sorted[max(n-1, 0)/2]
}

// Stalled is for how long the disk with the node's Raft log has made no progress although writes wait for it; 0 when none do.
func (s *Storage) Stalled() time.Duration {
	d := s.log.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.busy == 0 {
		return 0
	}
	return time.Since(d.moved)
}

// Err is the first error of the disk with the Raft log, which Options.Failed has got; nil if there was none.
func (s *Storage) Err() error {
	if err := s.log.disk.first.Load(); err != nil {
		return *err
	}
	return nil
}
