package rules_test

import (
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

func TestALeaseIsExtendedBeforeItRunsOut(t *testing.T) {
	s, _, _ := storetest.NewPair(storetest.Grant6(1, storetest.NewDriver().Now))
	first, _ := s.Active(1)
	expect := func(when string, valid uint32, changed bool) {
		t.Helper()
		s.Restart(t)
		e, _ := s.Active(1)
		if _, got := e.Lifetimes(s.Now); got != valid || (e.Change > first.Change) != changed || s.Status("x").Overdue > 0 {
			t.Errorf("%s: valid for %d s, changed: %v, %d overdue; want %d and %v", when, got, e.Change > first.Change, s.Status("x").Overdue, valid, changed)
		}
	}
	s.LookAfter(7000, "a")
	s.LookAfter(3000)
	expect("no proof, and half of the lifetime is left", 10, false)
	s.LookAfter(4000, "a")
	expect("the partner proves it", 6, false)
	s.LookAfter(3000)
	expect("no proof, and 3 s are left", 20, true)
	s.LookAfter(1000, "a", "b")
	expect("the agents are back", 2, true)
	s.LookAfter(2000, "a", "b")
	s.WantLeases(t, "it has run out", 0)
}

func TestAPartnerProvesOnlyTheLeasesThatItHas(t *testing.T) {
	s, a, b := storetest.NewPair()
	s.State6("x", storetest.Run("hub", 3), storetest.Grant6(1, s.Now), storetest.Grant6(2, s.Now))
	s.Send("x", a.Epoch, storetest.Grant6(1, s.Now))
	s.Send("x", b.Epoch, storetest.Grant6(2, s.Now))
	s.LookAfter(0, "hub")
	s.LookAfter(21_000, "a")
	if _, ok := s.Active(2); !ok || s.Len() != 1 {
		t.Fatalf("only branch a looks: %d leases, that of b: %v", s.Len(), ok)
	}
	s.LookAfter(1000, "b", "hub")
	s.WantLeases(t, "all look", 0)
}

func TestAPartnerProvesOnlyWhileThePairIsKnownToWork(t *testing.T) {
	for last, want := range map[string]uint64{"contact": 0, "deleted": 0, "old contact": 1, "cut before": 1} {
		lease := storetest.Grant6(1, storetest.NewDriver().Now)
		s, a, _ := storetest.NewPair(lease)
		s.LookAfter(19_000, "a")
		r := proof.Record{Source: 1, Agent: "a", Complete: s.Now + 2000, Partner: proof.Updated, Contact: s.Now + 2000}
		switch last {
		case "deleted":
			s.Send("x", a.Epoch, s.EndOf(lease, binding.Deleted))
		case "old contact":
			r.Contact = s.Now
		case "cut before":
			s.Looked("x", "a", proof.Apart)
		}
		s.Now += 2000
		s.Complete(storetest.Context(s.Store).Index+1, s.Now, []proof.Record{r})
		s.Settle()
		s.WantLeases(t, last, want)
	}
}

func TestAnOverdueLeaseGivesWayToANewerOne(t *testing.T) {
	lease := func(client int, iaid uint32, prefix string, at binding.Time) binding.Change {
		c := storetest.Grant6(client, at)
		c.Binding.IAID, c.Binding.Prefix = iaid, netip.MustParsePrefix(prefix)
		return c
	}
	for _, c := range []struct {
		client int
		iaid   uint32
		prefix string
		left   uint64
	}{
		{2, 1, "2001:db8:80::/48", 1}, {2, 1, "2001:db8:80:110::/60", 1}, {1, 1, "2001:db8:81::/56", 1},
		{2, 1, "2001:db8:81::/48", 2}, {1, 2, "2001:db8:81::/56", 2},
	} {
		for _, after := range []binding.Time{15_000, 25_000} { // before and after the old lease has run out
			s, _, _ := storetest.NewPair(lease(1, 1, "2001:db8:80:100::/56", storetest.NewDriver().Now))
			s.LookAfter(after)
			if s.State6("y", storetest.Run("new", 3), lease(c.client, c.iaid, c.prefix, s.Now)); after < 20_000 {
				s.WantLeases(t, "the old lease has not run out", 2)
			}
			s.Now += 6000
			s.Looked("y", "new", proof.None)
			s.Settle()
			s.WantLeases(t, c.prefix, c.left)
		}
	}
}

func TestAnOldSourceHoldsOnlyLeasesThatWereNotRenewedAtTheNew(t *testing.T) {
	now := storetest.NewDriver().Now
	s, _, _ := storetest.NewPair(storetest.Grant6(1, now), storetest.Grant6(2, now))
	s.State6("y", storetest.Run("new", 3), storetest.Grant6(1, now), storetest.Grant6(2, now))
	s.Now += 5000
	s.Send("y", storetest.Run("new", 3).Epoch, storetest.Grant6(1, s.Now))
	s.Now += 21_000
	s.Looked("y", "new", proof.None)
	s.Settle()
	s.WantLeases(t, "both have run out", 1)
	if _, ok := s.Active(2); !ok || s.Status("x").OverdueElsewhere != 1 {
		t.Errorf("the lease that was not renewed is kept: %v; x has %+v", ok, s.Status("x"))
	}
	s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Keep: true})
	s.LookAfter(1000)
	s.WantLeases(t, "x is retired", 0)
}
