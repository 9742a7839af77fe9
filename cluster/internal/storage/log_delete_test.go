package storage

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/raftlog"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestBrokenOffDeletionLeavesNoGap breaks the deletion of many entries off after one transaction, as kill -9 does, and starts
// again: what is there must be a log, without a gap behind entries that count.
func TestBrokenOffDeletionLeavesNoGap(t *testing.T) {
	const entries = 3 * deleteChunk
	for name, r := range map[string]struct{ oldest, first, last, snapshot uint64 }{
		"what contradicts the leader":                      {1, 500, entries, 0},
		"all, because it contradicts the leader":           {1, 1, entries, 0},
		"all behind a snapshot, because it contradicts it": {1001, 1001, 1000 + entries, 1000},
		"compaction": {1, 1, entries - 500, entries - 500},
		"everything": {1, 1, entries, entries},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			st := openTestStorage(t, dir)
			var logs []*raft.Log
			for i := range uint64(entries) {
				logs = append(logs, &raft.Log{Index: r.oldest + i, Term: 1})
			}
			errtest.Must(t, errors.Join(st.stable.SetUint64([]byte(keyCurrentTerm), 1), st.log.StoreLogs(logs)))
			broken := &logStore{LogStore: &onceDeleting{LogStore: st.bolt}, disk: &disk{broken: func(error) {}}}
			broken.noteSnapshot(r.snapshot, 1)
			if err := broken.DeleteRange(r.first, r.last); !errors.Is(err, errKilled) {
				t.Fatalf("deletion: %v, want that it was broken off", err)
			}
			errtest.Must(t, st.bolt.Close())
			log, err := raftlog.Reopen(filepath.Join(dir, logFile))
			errtest.Must(t, err)
			defer log.Close()
			if err := log.Require(r.snapshot); err != nil {
				t.Error(err)
			}
		})
	}
}

var errKilled = errors.New("killed")

// onceDeleting deletes once and then no more.
type onceDeleting struct {
	raft.LogStore
	done bool
}

// DeleteRange deletes, or is killed.
func (s *onceDeleting) DeleteRange(first, last uint64) error {
	if s.done {
		return errKilled
	}
	s.done = true
	return s.LogStore.DeleteRange(first, last)
}

// TestDeletionRestsForWrites: deleting old entries rests after a step during which a few new entries came; not after none, nor after many.
func TestDeletionRestsForWrites(t *testing.T) {
	st := openTestStorage(t, t.TempDir())
	defer st.bolt.Close()
	last := uint64(0)
	write := func(n int) error {
		var logs []*raft.Log
		for range n {
			last++
			logs = append(logs, &raft.Log{Index: last, Term: 1})
		}
		return st.log.StoreLogs(logs)
	}
	const old = 4 * deleteChunk
	errtest.Must(t, write(old+1))
	came := []int{0, 1, deleteChunk / 2, 0} // during each step
	steps, rested := 0, []int{}
	st.log.rest = func(time.Duration) { rested = append(rested, steps) }
	st.log.LogStore = &besideDeletion{st.bolt, func() error {
		steps++
		return write(came[steps-1])
	}}
	st.log.noteSnapshot(old, 1)
	if err := st.log.DeleteRange(1, old); err != nil || steps != 4 || !slices.Equal(rested, []int{2}) {
		t.Errorf("rested after steps %v of %d, want [2] of 4: %v", rested, steps, err)
	}
}

// besideDeletion is a log that does something more in each deletion.
type besideDeletion struct {
	raft.LogStore
	do func() error
}

// DeleteRange does that, and deletes.
func (s *besideDeletion) DeleteRange(first, last uint64) error {
	return errors.Join(s.do(), s.LogStore.DeleteRange(first, last))
}

func TestDeleteRangeInChunks(t *testing.T) {
	st := openTestStorage(t, t.TempDir())
	var logs []*raft.Log
	for i := uint64(1); i <= 2*deleteChunk+7; i++ {
		logs = append(logs, &raft.Log{Index: i, Data: []byte("x")})
	}
	errtest.Must(t, st.log.StoreLogs(logs))
	errtest.Must(t, st.log.DeleteRange(1, 2*deleteChunk+5))
	first, err := st.log.FirstIndex()
	last, lerr := st.log.LastIndex()
	if first != 2*deleteChunk+6 || last != 2*deleteChunk+7 || err != nil || lerr != nil {
		t.Errorf("log is %d to %d (%v, %v), want the last two entries", first, last, err, lerr)
	}
}

// TestLogIsNotKeptForEver has a follower catch up more slowly than the log grows.
func TestLogIsNotKeptForEver(t *testing.T) {
	st := openTestStorage(t, t.TempDir())
	st.log.needed = func() (uint64, bool) { return 3, st.log.keeps(true, 1000) }
	next := uint64(1)
	for i, want := range []uint64{3, 3, 12, 12} { // the first entry that is left after each compaction
		for range 4 {
			errtest.Must(t, st.log.StoreLog(&raft.Log{Index: next, Data: make([]byte, 100)}))
			next++
		}
		st.log.noteSnapshot(next-1, 1)
		errtest.Must(t, st.log.DeleteRange(1, next-2))
		if first, err := st.log.FirstIndex(); first != want || err != nil {
			t.Errorf("compaction %d: the log begins with entry %d, want %d; %v", i+1, first, want, err)
		}
	}
}
