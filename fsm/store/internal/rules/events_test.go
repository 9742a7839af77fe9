package rules_test

import (
	"slices"
	"testing"

	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/leaseevent"
	"github.com/leasehold/leasehold/internal/proof"
)

// A client releases its lease while the agent is away, and the server's file no longer shows that.
func TestAMissingLeaseIsInDoubtAlone(t *testing.T) {
	s, log := storetest.NewDriver(), leaseevent.New(0)
	t0 := s.Now
	s.State6("x", storetest.Run("a", 1), storetest.Grant6(1, t0), storetest.Grant6(2, t0))
	s.Looked("x", "a", proof.None)
	s.ReportEvents(log)
	s.Now += 5000
	s.State6("x", storetest.Run("a", 2), storetest.Grant6(2, t0))
	s.Looked("x", "a", proof.None)
	inDoubt := func(e leaseevent.Event) bool {
		return e.Reason == leaseevent.Missing && e.Prefix == storetest.Delegated(1)
	}
	if got := storetest.EventsAfter(log, leaseevent.Position{}); len(got) != 3 || !inDoubt(got[1]) || got[2].Kind != leaseevent.Proof || got[2].Time != s.Now {
		t.Errorf("got %+v, want an interruption, a doubt and a proof", got)
	}
	v := s.View()
	defer v.Release()
	if got := slices.Collect(v.AsEvents); len(got) != 3 || !slices.ContainsFunc(got, inDoubt) {
		t.Errorf("the state is %+v, want two leases and a doubt", got)
	}

	before := log.All.Newest()
	s.Send("x", storetest.Run("a", 2).Epoch, storetest.Grant6(1, s.Now))
	if got := storetest.EventsAfter(log, before); len(got) != 2 || got[0].Reason != leaseevent.Settled {
		t.Errorf("got %+v, want the end of the doubt, and a renewal", got)
	}

	s.Now += 5000
	s.State6("x", storetest.Run("a", 3))
	before = log.All.Newest()
	s.Looked("x", "a", proof.None)
	if got := storetest.EventsAfter(log, before); len(got) != 1 || got[0].Time != 0 {
		t.Errorf("got %+v, want no proof of a server that has lost everything", got)
	}
}

func TestLeaseThatStaysOverdueIsInDoubt(t *testing.T) {
	s, log := storetest.NewDriver(), leaseevent.New(0)
	s.State6("x", storetest.Run("a", 1), storetest.Grant6(1, s.Now))
	s.Now += 25_000
	s.Looked("x", "a", proof.None, storetest.Delegated(1))
	s.ReportEvents(log)
	s.Settle()
	s.Looked("x", "a", proof.None, storetest.Delegated(1))
	if got := storetest.EventsAfter(log, leaseevent.Position{}); len(got) != 2 || got[0].Reason != leaseevent.Overdue || got[0].Time != s.Now-5000 || got[1].Time != s.Now {
		t.Errorf("got %+v, want a doubt from its expiry on, and a proof", got)
	}
}
