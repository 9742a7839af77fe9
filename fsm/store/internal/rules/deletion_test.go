package rules_test

import (
	"maps"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

func TestDeletionsAtOneServerAreCounted(t *testing.T) {
	at := storetest.NewDriver().Now - 1000
	wiped, released := storetest.Grant6(1, at), storetest.Grant6(2, at)
	s, a, b := storetest.NewPair(wiped, released)
	want := func(when string, want map[string]int) {
		t.Helper()
		if got := s.Deletions("x"); !maps.Equal(got, want) {
			t.Errorf("%s: %v, want %v", when, got, want)
		}
	}
	s.Send("x", b.Epoch, s.EndOf(wiped, binding.Deleted), s.EndOf(released, binding.Deleted))
	s.LookAfter(10_000, "b")
	want("the partner has not looked", nil)
	s.Send("x", a.Epoch, s.EndOf(released, binding.Deleted))
	s.LookAfter(0, "a")
	want("the partner keeps one", map[string]int{"b": 1})
	s.Send("x", b.Epoch, wiped)
	want("both have it again", nil)
}

func TestLeaseThatIsBackInAnOlderVersionIsNoDeletion(t *testing.T) {
	first := storetest.Grant6(1, storetest.NewDriver().Now-5000)
	s, a, _ := storetest.NewPair(first)
	renewed := storetest.Grant6(1, s.Now)
	// The partner was down and missed the renewal and the deletion. Server a then gets the first version of the lease back from that partner.
	s.Send("x", a.Epoch, renewed, s.EndOf(renewed, binding.Deleted), first)
	s.LookAfter(10_000, "a", "b")
	if got := s.Deletions("x"); len(got) > 0 {
		t.Errorf("deletions: %v", got)
	}
}

func TestReleasedLeaseThatIsBackIsNoDifference(t *testing.T) {
	lease := storetest.Grant6(1, storetest.NewDriver().Now-5000)
	s, a, _ := storetest.NewPair(lease)
	s.Send("x", a.Epoch, s.EndOf(lease, binding.Released))
	s.LookAfter(1000, "a", "b")
	s.Send("x", a.Epoch, lease) // the partner was down and missed the release; server a gets the lease back from that partner
	e, isActive := s.Active(1)
	v := s.View()
	defer v.Release()
	if !isActive || (e.IsUnshared && !v.IsEndedElsewhere(lease.Binding.DUID, &e)) {
		t.Errorf("active: %v. The partner counts as lacking %+v", isActive, e)
	}
}

func TestDeletionsDuringMaintenanceAreCounted(t *testing.T) {
	wiped := storetest.Grant6(1, storetest.NewDriver().Now-1000)
	s, a, _ := storetest.NewPair(wiped)
	s.SetLevel(level.Max)
	s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Agent: "b", Maintenance: true})
	s.Send("x", a.Epoch, s.EndOf(wiped, binding.Deleted))
	s.WantLeases(t, "in maintenance", 0)
	s.State6("x", storetest.Run("b", 3), wiped)
	s.LookAfter(10_000, "a", "b")
	if got, want := s.Deletions("x"), (map[string]int{"a": 1}); !maps.Equal(got, want) {
		t.Errorf("after the partner's return: %v, want %v", got, want)
	}
}

func TestAServerWithoutContactEndsItsOwnLeases(t *testing.T) {
	shared := storetest.Grant6(1, storetest.NewDriver().Now-1000)
	s, a, _ := storetest.NewPair(shared)
	early := storetest.Grant6(3, s.Now) // the partner also gets this lease, but the partner's agent has stopped and does not report it
	s.Send("x", a.Epoch, early)
	s.LookAfter(1000, "a")
	s.LookAlone(4, proof.Apart, "a")
	s.Restart(t)
	own := storetest.Grant6(2, s.Now)
	s.Send("x", a.Epoch, own)
	s.Send("x", a.Epoch, s.EndOf(own, binding.Deleted), s.EndOf(early, binding.Deleted), s.EndOf(shared, binding.Deleted))
	s.LookAlone(4, proof.Apart, "a")
	s.WantLeases(t, "after the deletions", 2)
	if _, ok := s.Active(1); !ok {
		t.Error("the lease that the partner has reported has ended")
	}
}
