package store

import (
	"slices"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/leaseevent"
	"github.com/leasehold/leasehold/internal/proof"
)

// A client releases its lease while the agent is away, and the server's file no longer shows that.
func TestAMissingLeaseIsInDoubtAlone(t *testing.T) {
	s, log := newProving(), leaseevent.New(0)
	t0 := s.now
	s.state6("x", run("a", 1), grant6(1, t0), grant6(2, t0))
	s.looked("x", "a", proof.None)
	s.ReportEvents(log)
	s.now += 5000
	s.state6("x", run("a", 2), grant6(2, t0))
	s.looked("x", "a", proof.None)
	inDoubt := func(e leaseevent.Event) bool { return e.Reason == leaseevent.Missing && e.Prefix == delegated(1) }
	if got, _ := log.All.After(leaseevent.Position{}); len(got) != 3 || !inDoubt(got[1]) || got[2].Kind != leaseevent.Proof || got[2].Time != s.now {
		t.Errorf("got %+v, want an interruption, a doubt and a proof", got)
	}
	v := s.View()
	defer v.Release()
	if got := slices.Collect(v.AsEvents); len(got) != 3 || !slices.ContainsFunc(got, inDoubt) {
		t.Errorf("the state is %+v, want two leases and a doubt", got)
	}

	before := log.All.Newest()
	s.apply("x", run("a", 2).Epoch, grant6(1, s.now))
	if got, _ := log.All.After(before); len(got) != 2 || got[0].Reason != leaseevent.Settled {
		t.Errorf("got %+v, want the end of the doubt, and a renewal", got)
	}

	s.now += 5000
	s.state6("x", run("a", 3))
	before = log.All.Newest()
	s.looked("x", "a", proof.None)
	if got, _ := log.All.After(before); len(got) != 1 || got[0].Time != 0 {
		t.Errorf("got %+v, want no proof of a server that has lost everything", got)
	}
}

func TestOnlyANewAgentOrNewDataInterrupts(t *testing.T) {
	for st, want := range map[Statement]bool{run("a", 1): false, run("a", 2): true, {Agent: "a", Epoch: run("a", 1).Epoch, Memory: 99}: true} {
		s, log := newProving(), leaseevent.New(0)
		s.state6("x", run("a", 1))
		s.looked("x", "a", proof.None)
		s.ReportEvents(log)
		s.state6("x", st)
		if got, _ := log.All.After(leaseevent.Position{}); (len(got) == 1 && got[0].Reason == leaseevent.Interrupted && got[0].Time == 0) != want {
			t.Errorf("resync %+v: got %+v; want an interruption: %v", st, got, want)
		}
	}
}

func TestLeaseThatLosesAgainstAPartnersEndIsInDoubt(t *testing.T) {
	s, log := newProving(), leaseevent.New(0)
	a, b, first, second := run("a", 1), run("b", 2), grant6(1, s.now), grant6(1, s.now+2000)
	second.Binding.DUID = []byte("another")
	s.state6("x", a)
	s.now += 2000
	s.state6("x", b, second)
	s.now += 2000
	second.Event, second.Reason, second.Binding.LastTransaction = binding.End, binding.Released, s.now
	s.apply("x", b.Epoch, second)
	s.ReportEvents(log)
	s.apply("x", a.Epoch, first)
	if got, _ := log.All.After(leaseevent.Position{}); len(got) != 1 || got[0].Reason != leaseevent.Conflict {
		t.Errorf("got %+v, want a doubt", got)
	}
}

func TestLeaseThatStaysOverdueIsInDoubt(t *testing.T) {
	s, log := newProving(), leaseevent.New(0)
	s.state6("x", run("a", 1), grant6(1, s.now))
	s.now += 25_000
	s.looked("x", "a", proof.None, delegated(1))
	s.ReportEvents(log)
	s.settle()
	s.looked("x", "a", proof.None, delegated(1))
	if got, _ := log.All.After(leaseevent.Position{}); len(got) != 2 || got[0].Reason != leaseevent.Overdue || got[0].Time != s.now-5000 || got[1].Time != s.now {
		t.Errorf("got %+v, want a doubt from its expiry on, and a proof", got)
	}
}

func TestOneAgentOfADatabaseWitnessesForTheOther(t *testing.T) {
	for name, tc := range map[string]struct {
		database  uint64
		polls     bool
		witnessed bool
	}{"the same database": {7, false, true}, "another database": {8, false, false}, "only lists": {7, true, false}} {
		s, _, _ := newPair(grant6(1, newProving().now))
		s.Complete(s.index+1, s.now, []proof.Record{{Source: 1, Agent: "a", Complete: s.now, Partner: proof.Shared, Database: 7}})
		s.now += 5000
		s.Complete(s.index+1, s.now, []proof.Record{{Source: 1, Agent: "b", Complete: s.now, Partner: proof.Shared, Database: tc.database, Polls: tc.polls}})
		if at, _ := s.byName["x"].witnessed(s.now); (at == s.now) != tc.witnessed {
			t.Errorf("%s: witnessed until %d, and it is %d", name, at, s.now)
		}
	}
}

func TestReturnOfASecondAgentOfADatabaseIsNoInterruption(t *testing.T) {
	for memory, want := range map[uint64]bool{2: false, 9: true} {
		s, _, _ := newPair(grant6(1, newProving().now))
		s.Complete(s.index+1, s.now, []proof.Record{{Source: 1, Agent: "b", Complete: s.now, Partner: proof.Shared, Database: 7}})
		log, again := leaseevent.New(0), run("a", 3)
		s.ReportEvents(log)
		again.Memory = memory
		s.BeginStatement(s.index+1, s.now, "x", again)
		s.looked("x", "b", proof.Shared)
		got, _ := log.All.After(leaseevent.Position{})
		if slices.ContainsFunc(got, func(e leaseevent.Event) bool { return e.Reason == leaseevent.Interrupted }) != want {
			t.Errorf("agent b has the memory 2, and a returns with %d: %+v", memory, got)
		}
	}
}
