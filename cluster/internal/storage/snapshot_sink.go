package storage

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/hashicorp/raft"
)

// snapshotSink is a snapshot that is being written.
type snapshotSink struct {
	raft.SnapshotSink
	store       *snapshotStore
	index, term uint64
	counted     int64 // octets of log between the previous snapshot and this one; 0 once the snapshot is finished or abandoned
	closed      bool

	state *os.File  // the file that Raft's sink writes to
	step  int       // octets written since the node rested last
	begun time.Time // when it had rested
}

// A snapshot is written in steps. Each step is synced to the disk immediately: if the whole file were synced at the end, the Raft log would wait for
// all of it. Then the node rests for as long as the step took, so that a state of many gigabytes leaves half of a processor, a disk and a network to
// others. This also slows down a snapshot that another node sends.
const (
	snapshotStep = 8 << 20 // octets
	longestRest  = time.Second
)

// Write writes a piece of the snapshot to the node's disk. It fails when the node stops, so that nothing waits for the rest.
func (s *snapshotSink) Write(b []byte) (n int, err error) {
	if s.store.ending.Load() {
		return 0, ErrStopping
	}
	defer func() {
		if err != nil {
			s.store.note(err)
		}
	}()
	n, err = s.SnapshotSink.Write(b)
	s.store.written.Add(uint64(n))
	s.step += n
	if err != nil || s.step < snapshotStep {
		return n, err
	}
	if err := s.state.Sync(); err != nil {
		return n, fmt.Errorf("write snapshot in %q to the disk: %w", s.store.dir, err)
	}
	if !s.store.hurry.Load() {
		s.store.rest(min(time.Since(s.begun), longestRest))
	}
	s.step, s.begun = 0, time.Now()
	return n, nil
}

// Close finishes the files of a snapshot, and records in the Raft log's file that there is one. Raft calls it a second time; that does nothing.
func (s *snapshotSink) Close() (err error) {
	if s.closed {
		return nil
	}
	s.closed = true
	defer func() { s.store.note(err) }()
	if err := errors.Join(s.SnapshotSink.Close(), s.closeState()); err != nil {
		s.uncount()
		return errors.Join(fmt.Errorf("finish snapshot in %q: %w", s.store.dir, err), s.store.remove(s.ID()))
	}
	s.store.covering.Add(-s.counted)
	s.counted = 0
	s.store.damaged.Store(false)
	st := s.store.storage
	st.bolt.Advance(s.index)
	st.log.noteSnapshot(s.index, s.term)
	if err := st.log.disk.do("note snapshot", writeSyncs, func() error { return st.bolt.SetSnapshot(s.index, s.term) }); err != nil {
		return err
	}
	return st.dropStale(s.index, s.term)
}

// Cancel abandons a snapshot that Raft has begun. Its files are removed, even when the disk is too full to record that.
func (s *snapshotSink) Cancel() error {
	s.uncount()
	err := errors.Join(s.SnapshotSink.Cancel(), s.closeState())
	return errors.Join(err, s.store.remove(s.ID()))
}

// uncount adds the octets of log before this snapshot to the count again, because it was not finished. Otherwise the next attempt would wait
// until the log has grown as much again, and the disk may be nearly full.
func (s *snapshotSink) uncount() {
	s.store.storage.log.bytes.Add(s.counted)
	s.store.covering.Add(-s.counted)
	s.counted = 0
}

// closeState closes the snapshot's own handle of its file; Raft may cancel a snapshot twice.
func (s *snapshotSink) closeState() error {
	state := s.state
	s.state = nil
	if state == nil {
		return nil
	}
	return state.Close()
}

// SnapshotProgress returns a number that rises while a snapshot is written or received.
func (s *Storage) SnapshotProgress() uint64 { return s.snapshots.written.Load() }
