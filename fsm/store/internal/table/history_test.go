package table_test

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestMarksAreTheChanges compares what is collected with what is in the state behind it.
func TestMarksAreTheChanges(t *testing.T) {
	s := storetest.NewAtNewestLevel()
	s.SetHistory(time.Hour)
	storetest.BenchLinks(s)
	s.CollectMarks(100)
	take := func(what string, want int) (at []binding.Mark) {
		t.Helper()
		made, lost := s.TakeMarks()
		if len(made) != want || lost != 0 {
			t.Fatalf("%s: %d changes, %d lost, want %d", what, len(made), lost, want)
		}
		v := s.View()
		defer v.Release()
		var c binding.Client
		for i, m := range made {
			if i > 0 && m.Change <= made[i-1].Change {
				t.Errorf("%s: change %d behind %d", what, m.Change, made[i-1].Change)
			}
			if binding.ChangeTime(m.Change) != storetest.Context(s).Clock || !v.At(m, &c) {
				t.Errorf("%s: nothing at %v, changed at %d, clock %d", what, m, binding.ChangeTime(m.Change), storetest.Context(s).Clock)
			}
		}
		if want > 0 && v.Change() != made[want-1].Change {
			t.Errorf("%s: newest change %d, want %d", what, v.Change(), made[want-1].Change)
		}
		return slices.Clone(made)
	}
	storetest.ApplyClients(s, storetest.BenchStart, storetest.AsIs, 1, 2)
	take("two clients with two bindings", 4)
	s.BeginStatement(storetest.Context(s).Index+1, storetest.BenchStart, "kea", store.Statement{})
	storetest.ApplyClients(s, storetest.BenchStart, storetest.AsIs, 1, 2)
	s.EndStatement(storetest.Context(s).Index+1, storetest.BenchStart, "kea", 0, store.StatementEnd{})
	s.Maintain(storetest.Context(s).Index+1, storetest.BenchStart, 100)
	take("a resync of what is known", 0)
	storetest.ApplyClients(s, storetest.BenchStart+1000, storetest.AsIs, 1)
	renewed := take("a renewal", 2)
	storetest.ApplyClients(s, storetest.BenchStart+1000, func(c *binding.Change) { c.Binding.DUID = []byte("another client") }, 1)
	moved, _ := s.TakeMarks()
	if len(moved) != 4 || moved[0].Place != renewed[0].Place || moved[1].Place == renewed[0].Place {
		t.Errorf("addresses given to another client: %v, of the one before %v", moved, renewed)
	}
	v := s.View()
	var c binding.Client
	for i, m := range renewed {
		if v.At(m, &c) {
			t.Errorf("renewal %d is still there after the binding has gone to another client", i)
		}
	}
	v.Release()
	storetest.ApplyClients(s, storetest.BenchStart+2000, func(c *binding.Change) { c.Event, c.Reason = binding.End, binding.Declined }, 2)
	take("two declined", 2)
	s.Maintain(storetest.Context(s).Index+1, storetest.BenchStart+7201_000, 100)
	take("two expired", 2)
	s.Maintain(storetest.Context(s).Index+1, storetest.BenchStart+90_000_000, 100)
	if made, _ := s.TakeMarks(); len(made) != 0 || storetest.Table(s).Sums.Ended != 0 {
		t.Errorf("%d changes when %d ends are left", len(made), storetest.Table(s).Sums.Ended)
	}
}

// TestMarksOverTheLimitAreLost names the newest that is missing.
func TestMarksOverTheLimitAreLost(t *testing.T) {
	s := storetest.NewAtNewestLevel()
	s.CollectMarks(3)
	for n := range 4 {
		storetest.ApplyClients(s, storetest.BenchStart, storetest.AsIs, n)
	}
	made, lost := s.TakeMarks()
	if len(made) != 2 || lost != made[0].Change-1 || made[1].Change != s.Change() {
		t.Errorf("made %v, lost %d, newest %d", made, lost, s.Change())
	}
	if made, lost = s.TakeMarks(); len(made) != 0 || lost != 0 {
		t.Errorf("taken twice: %v, %d", made, lost)
	}
}

// TestHistoryAfterIsTheNewestForgotten prunes ends one after the other, on a store and on one restored from it.
func TestHistoryAfterIsTheNewestForgotten(t *testing.T) {
	s := storetest.NewAtNewestLevel()
	s.SetHistory(10 * time.Second)
	s.CollectMarks(100)
	storetest.ApplyClients(s, storetest.BenchStart, storetest.AsIs, 1, 2)
	shorter := func(c *binding.Change) { c.Binding.Valid = 5 }
	storetest.ApplyClients(s, storetest.BenchStart+1000, shorter, 1, 2)
	s.TakeMarks()
	s.Maintain(storetest.Context(s).Index+1, storetest.BenchStart+6000, 100)
	ends, _ := s.TakeMarks()
	if len(ends) != 4 {
		t.Fatalf("%d ends", len(ends))
	}
	ends = slices.Clone(ends)
	for pruned := range len(ends) + 1 {
		v := s.View()
		want := uint64(0)
		if pruned > 0 {
			want = v.HistoryAfter()
			gone := 0
			var c binding.Client
			for _, m := range ends {
				if !v.At(m, &c) {
					gone++
					want = max(want, m.Change)
				}
			}
			if gone != pruned {
				t.Fatalf("%d ends gone, want %d", gone, pruned)
			}
		}
		if v.HistoryAfter() != want {
			t.Errorf("%d pruned: behind %d, want %d", pruned, v.HistoryAfter(), want)
		}
		v.Release()
		snapshot := s.Snapshot()
		var buf bytes.Buffer
		if _, err := snapshot.WriteTo(&buf); err != nil {
			t.Fatal(err)
		}
		snapshot.Release()
		r, err := store.Restore(&buf)
		errtest.Must(t, err)
		w := r.View()
		if got := w.HistoryAfter(); got < want || got > w.Change() {
			t.Errorf("%d pruned, restored: behind %d, want %d to %d", pruned, got, want, w.Change())
		}
		w.Release()
		// Advance the clock by 48 hours, because an ended lease with a relay chain is kept for a long time.
		s.Maintain(storetest.Context(s).Index+1, storetest.BenchStart.Add(48*time.Hour), 1)
	}
}
