package rules_test

import (
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

// newPairAtTheFloor is like storetest.NewPair, but the store uses the rules of format level 14, the level of the last release.
func newPairAtTheFloor(changes ...binding.Change) (s *storetest.Driver, a, b store.Statement) {
	s, a, b = storetest.Drive(store.New()), storetest.Run("a", 1), storetest.Run("b", 2)
	s.State6("x", a, changes...)
	s.State6("x", b, changes...)
	s.LookAfter(0, "a", "b")
	return s, a, b
}

func upgrade(t *testing.T, s *storetest.Driver) {
	s.Restart(t)
	s.SetLevel(level.Max)
	s.BeginWatches(storetest.Context(s.Store).Index+1, s.Now)
	s.Restart(t)
}

func TestUpgradeKeepsTheDoubtsOfLevel14(t *testing.T) {
	looks := storetest.Looks{"x": {storetest.Fresh("a", proof.Updated), storetest.Fresh("b", proof.Updated)}}
	for name, tc := range map[string]struct {
		overwrites, releases bool
		want                 string // the result of Judged: one letter for the address, and one for client 1; "?" means in doubt
		leases               uint64
	}{
		"a still has the loser":   {want: "? ?", leases: 1},
		"the loser was displaced": {overwrites: true, want: "? ?", leases: 1},
		"and the winner has left": {overwrites: true, releases: true, want: "? ?"},
	} {
		s, a, b := newPairAtTheFloor(storetest.PairPool())
		s.LookAlone(10, proof.Apart, "a", "b")
		s.Send("x", a.Epoch, storetest.Host4(storetest.PairAddress, 1, s.Now))
		s.LookAlone(10, proof.Apart, "a", "b")
		winner := storetest.Host4(storetest.PairAddress, 2, s.Now)
		if s.Send("x", b.Epoch, winner); tc.overwrites {
			s.Send("x", a.Epoch, winner)
		}
		if s.LookAfter(10_000, "a", "b"); tc.releases {
			s.Send("x", a.Epoch, s.EndOf(winner, binding.Released))
			s.Send("x", b.Epoch, s.EndOf(winner, binding.Released))
		}
		upgrade(t, s)
		s.LookAfter(10_000, "a", "b")
		if got := s.Judged(looks, storetest.PairAddress); got != tc.want || s.Len() != tc.leases || len(s.Conflicts().Rows) != 1 {
			t.Errorf("%s: %q, %d leases, the conflicts %+v", name, got, s.Len(), s.Conflicts().Rows)
		}
		for _, agent := range s.Status("x").Agents {
			if !agent.NeedsResync {
				t.Errorf("%s: agent %s is not asked for a resync", name, agent.Agent)
			}
		}
		s.LookAfter(1000_000, "a", "b")
		s.WantFree(t, name+", and the leases have run out", true, proof.Updated, "a", "b")
	}
}

func TestUpgradeKeepsAReleasedLeaseEnded(t *testing.T) {
	lease := storetest.Host4(storetest.PairAddress, 1, storetest.NewDriver().Now-60_000)
	s, a, b := newPairAtTheFloor(storetest.PairPool(), lease)
	s.Send("x", a.Epoch, s.EndOf(lease, binding.Released))
	upgrade(t, s)
	s.WantFree(t, "b has not heard of the release", false, proof.Updated, "a", "b")
	s.Now += 1000
	s.State("x", b, storetest.PairPool(), lease)
	s.WantLeases(t, "b lists its copy", 0)
	s.Send("x", b.Epoch, s.EndOf(lease, binding.Released))
	s.WantFree(t, "b has dropped its copy", true, proof.Updated, "a", "b")
}

func TestUpgradeKeepsAPresumedLeaseUntilTheResync(t *testing.T) {
	s, a, b := newPairAtTheFloor()
	s.LookAfter(10_000, "a")
	lease := storetest.Grant6(1, s.Now)
	lease.Binding.Valid = 1000
	s.Send("x", a.Epoch, lease, s.EndOf(lease, binding.Deleted))
	upgrade(t, s)
	s.LookAfter(60_000, "a")
	s.WantLeases(t, "b may have the prefix", 1)
	s.State6("x", b)
	s.LookAfter(2000, "a", "b")
	s.WantLeases(t, "b does not have it", 0)
}

func TestUpgradeKeepsThePartnersOlderCopyOfAnInfiniteLease(t *testing.T) {
	older := storetest.Grant6(1, storetest.NewDriver().Now)
	older.Binding.Valid = binding.Infinity
	s, a, _ := newPairAtTheFloor(older)
	s.LookAfter(10_000, "a", "b")
	renewal := storetest.Grant6(1, s.Now)
	renewal.Binding.Valid = binding.Infinity
	s.Send("x", a.Epoch, renewal)
	upgrade(t, s)
	s.Send("x", a.Epoch, s.EndOf(renewal, binding.Deleted))
	s.LookAfter(10_000, "a", "b")
	s.WantLeases(t, "b has its copy", 1)
}
