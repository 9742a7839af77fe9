package cluster

import (
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// TestSnapshotRestsBetweenSteps writes a large snapshot: the node rests after each step, unless it is about to stop.
func TestSnapshotRestsBetweenSteps(t *testing.T) {
	s, err := openStores(t.TempDir(), slog.New(slog.DiscardHandler), func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	defer s.bolt.Close()
	rests := 0
	s.snapshots.rest = func(time.Duration) { rests++ }
	for _, hurry := range []bool{false, true} {
		s.snapshots.hurry.Store(hurry)
		sink, err := s.snapshots.Create(raft.SnapshotVersionMax, 7, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		for range 3*snapshotStep/(1<<20) + 1 {
			if _, err := sink.Write(make([]byte, 1<<20)); err != nil {
				t.Fatal(err)
			}
		}
		if err := sink.Cancel(); err != nil {
			t.Error(err)
		}
		if err := sink.Cancel(); err != nil {
			t.Errorf("given up twice: %v", err)
		}
		if rests != 3 {
			t.Errorf("%d rests, want 3, in a hurry: %v", rests, hurry)
		}
	}
}

// TestDeletionRestsForWrites: deleting old entries rests after a step during which a few new entries came; not after none, nor after many.
func TestDeletionRestsForWrites(t *testing.T) {
	st := openTestStores(t, t.TempDir())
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
	if err := write(old + 1); err != nil {
		t.Fatal(err)
	}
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
