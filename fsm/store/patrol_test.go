package store

import (
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

func TestALeaseIsExtendedBeforeItRunsOut(t *testing.T) {
	s, _, _ := newPair(grant6(1, newProving().now))
	first, _ := s.active(1)
	expect := func(when string, valid uint32, changed bool) {
		t.Helper()
		s.restart(t)
		e, _ := s.active(1)
		if _, got := e.Lifetimes(s.now); got != valid || (e.Change > first.Change) != changed || s.status("x").Overdue > 0 {
			t.Errorf("%s: valid for %d s, changed: %v, %d overdue; want %d and %v", when, got, e.Change > first.Change, s.status("x").Overdue, valid, changed)
		}
	}
	s.lookAfter(7000, "a")
	s.lookAfter(3000)
	expect("no proof, and half of the lifetime is left", 10, false)
	s.lookAfter(4000, "a")
	expect("the partner proves it", 6, false)
	s.lookAfter(3000)
	expect("no proof, and 3 s are left", 20, true)
	s.lookAfter(1000, "a", "b")
	expect("the agents are back", 2, true)
	s.lookAfter(2000, "a", "b")
	s.wantLeases(t, "it has run out", 0)
}

func TestAPartnerProvesOnlyTheLeasesThatItHas(t *testing.T) {
	s, a, b := newPair()
	s.state6("x", run("hub", 3), grant6(1, s.now), grant6(2, s.now))
	s.apply("x", a.Epoch, grant6(1, s.now))
	s.apply("x", b.Epoch, grant6(2, s.now))
	s.lookAfter(0, "hub")
	s.lookAfter(21_000, "a")
	if _, ok := s.active(2); !ok || s.Len() != 1 {
		t.Fatalf("only branch a looks: %d leases, that of b: %v", s.Len(), ok)
	}
	s.lookAfter(1000, "b", "hub")
	s.wantLeases(t, "all look", 0)
}

func TestAPartnerProvesOnlyWhileThePairIsKnownToWork(t *testing.T) {
	for last, want := range map[string]uint64{"contact": 0, "deleted": 0, "old contact": 1, "cut before": 1} {
		lease := grant6(1, newProving().now)
		s, a, _ := newPair(lease)
		s.lookAfter(19_000, "a")
		r := proof.Record{Source: 1, Agent: "a", Complete: s.now + 2000, Partner: proof.Updated, Contact: s.now + 2000}
		switch last {
		case "deleted":
			s.apply("x", a.Epoch, s.endOf(lease, binding.Deleted))
		case "old contact":
			r.Contact = s.now
		case "cut before":
			s.looked("x", "a", proof.Apart)
		}
		s.now += 2000
		s.Complete(s.index+1, s.now, []proof.Record{r})
		s.settle()
		s.wantLeases(t, last, want)
	}
}

func TestAnOverdueLeaseGivesWayToANewerOne(t *testing.T) {
	lease := func(client int, iaid uint32, prefix string, at binding.Time) binding.Change {
		c := grant6(client, at)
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
			s, _, _ := newPair(lease(1, 1, "2001:db8:80:100::/56", newProving().now))
			s.lookAfter(after)
			if s.state6("y", run("new", 3), lease(c.client, c.iaid, c.prefix, s.now)); after < 20_000 {
				s.wantLeases(t, "the old lease has not run out", 2)
			}
			s.now += 6000
			s.looked("y", "new", proof.None)
			s.settle()
			s.wantLeases(t, c.prefix, c.left)
		}
	}
}

func TestAnOldSourceHoldsOnlyLeasesThatWereNotRenewedAtTheNew(t *testing.T) {
	now := newProving().now
	s, _, _ := newPair(grant6(1, now), grant6(2, now))
	s.state6("y", run("new", 3), grant6(1, now), grant6(2, now))
	s.now += 5000
	s.apply("y", run("new", 3).Epoch, grant6(1, s.now))
	s.now += 21_000
	s.looked("y", "new", proof.None)
	s.settle()
	s.wantLeases(t, "both have run out", 1)
	if _, ok := s.active(2); !ok || s.status("x").OverdueElsewhere != 1 {
		t.Errorf("the lease that was not renewed is kept: %v; x has %+v", ok, s.status("x"))
	}
	s.Forget(s.index+1, s.now, "x", Forget{Keep: true})
	s.lookAfter(1000)
	s.wantLeases(t, "x is retired", 0)
}
