package source_test

import (
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

// newFullSource returns a source with as many agents as it can take. Each has sent the given changes.
func newFullSource(changes ...binding.Change) (s *storetest.Driver, runs []store.Statement) {
	s = storetest.NewDriver()
	s.SetLevel(level.Max)
	for n := range uint64(store.MaxAgents) {
		runs = append(runs, storetest.Run(fmt.Sprintf("server%02d", n), n+1))
		s.State6("x", runs[n], changes...)
		s.LookAfter(100, runs[n].Agent)
	}
	return s, runs
}

func wantAllCurrent(t *testing.T, s *storetest.Driver, runs []store.Statement) {
	t.Helper()
	s.Restart(t)
	for _, run := range runs {
		if !s.IsCurrentEpoch("x", run.Epoch) {
			t.Fatalf("the resync of %s is forgotten", run.Agent)
		}
	}
}

func TestAFullSourceRefusesANewAgent(t *testing.T) {
	s, runs := newFullSource(storetest.PairPool())
	late := storetest.Run("late", 99)
	if s.HasRoomFor("x", late) || !s.HasRoomFor("x", runs[0]) || !s.HasRoomFor("x", store.Statement{Once: true}) || !s.HasRoomFor("y", late) {
		t.Error("only a new agent of this source must be refused")
	}
	s.State("x", late, storetest.PairPool())
	s.LookAfter(5000, "late")
	wantAllCurrent(t, s, runs)
	s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Agent: runs[0].Agent, Keep: true})
	if !s.HasRoomFor("x", late) {
		t.Error("a retired server leaves no room")
	}
}

func TestOldContainersOfADatabaseMakeRoom(t *testing.T) {
	s, _ := newFullSource()
	for i, want := range []bool{false, true} {
		s.Now += 10_000
		look := proof.Record{Source: 1, Agent: fmt.Sprintf("server%02d", i), Complete: s.Now, Partner: proof.Shared, Database: 7}
		s.Complete(storetest.Context(s.Store).Index+1, s.Now, []proof.Record{look})
		if got := s.HasRoomFor("x", storetest.Run("late", 99)); got != want {
			t.Errorf("%d agents have read the database: room is %v", i+1, got)
		}
	}
}

func TestEachServerKeepsItsClaim(t *testing.T) {
	lease := storetest.Host4(storetest.PairAddress, 1, storetest.NewDriver().Now-60_000)
	s, runs := newFullSource(storetest.PairPool(), lease)
	s.Restart(t)
	for _, run := range runs {
		s.WantLeases(t, "before "+run.Agent+" deletes it", 1)
		s.Send("x", run.Epoch, s.EndOf(lease, binding.Deleted))
	}
	s.WantLeases(t, "all have deleted it", 0)
}

func TestBusyServersDoNotUseUpTheGenerations(t *testing.T) {
	s, runs := newFullSource()
	leases := make([][]binding.Change, len(runs))
	for n := range 3 * len(runs) {
		for i, run := range runs {
			leases[i] = append(leases[i], storetest.Grant6(n*len(runs)+i, s.Now))
			s.Send("x", run.Epoch, leases[i][n])
		}
		i := n % len(runs)
		runs[i].Epoch += 1 << 32
		s.Now++
		s.State6("x", runs[i], leases[i]...)
		for _, a := range s.Status("x").Agents {
			if a.NeedsResync {
				t.Fatalf("after %d resyncs, %s must make another", n+1, a.Agent)
			}
		}
	}
}

func TestARestartingAgentDisplacesNoOther(t *testing.T) {
	for _, sendsLease := range []bool{false, true} { // empty resyncs are dropped, and unfinished ones are merged
		s, runs := newFullSource()
		for n := range 300 {
			runs[0].Epoch += 1 << 32
			s.Now++
			if sendsLease {
				s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", runs[0])
				s.Send("x", runs[0].Epoch, storetest.Grant6(n, s.Now))
				s.Settle()
			} else {
				s.State6("x", runs[0])
			}
		}
		wantAllCurrent(t, s, runs)
	}
}
