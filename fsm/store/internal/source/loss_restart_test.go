package source_test

import (
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

// Kea's agent lists the lease file, and then begins again with Kea's own list. A lease that Kea has granted after a restore is in both. It must
// not count as an old lease that has survived, whichever agent has reported it first.
func TestNewLeaseOfAnAbortedResyncHidesNoLoss(t *testing.T) {
	for _, isRestored := range []bool{true, false} {
		for _, returning := range []string{"ab", "ba"} {
			s, a, b := storetest.NewPair(storetest.PairPool())
			s.SetLevel(level.Max)
			grant := func(address string, client byte) binding.Change {
				s.LookAfter(10_000, "a", "b")
				c := storetest.Host4(address, client, s.Now)
				s.Send("x", a.Epoch, c)
				s.Send("x", b.Epoch, c)
				return c
			}
			s.State("x", a, storetest.PairPool())
			s.State("x", b, storetest.PairPool())
			older, newer := grant("192.0.2.1", 1), grant("192.0.2.2", 2)
			s.LookAfter(10_000, "a", "b")
			s.Now += 60_000
			listed := []binding.Change{storetest.PairPool(), older, storetest.Host4("192.0.2.3", 3, s.Now-20_000)}
			if !isRestored { // the older lease is missing, because its client has released it
				listed[1] = newer
			}
			for n, agent := range returning {
				run := storetest.Run(string(agent), uint64(10+n))
				run.IPv4 = true
				s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", run)
				s.Send("x", run.Epoch, listed...)
				s.Now += 1000
				s.State("x", run, listed...)
				s.LookAfter(10_000, string(agent))
			}
			s.WantFree(t, fmt.Sprintf("agents %s, restored: %v", returning, isRestored), !isRestored, proof.Updated, "a", "b")
		}
	}
}

// Server b serves alone, and loses its newest lease. When a returns, it lacks only a lease that has run out. That is no second loss.
func TestReturningPartnerDoesNotProlongTheDoubt(t *testing.T) {
	s, a, b := storetest.NewPair(storetest.PairPool())
	s.SetLevel(level.Max)
	kept, short := storetest.Host4("192.0.2.1", 1, s.Now), storetest.Host4("192.0.2.2", 2, s.Now)
	own := storetest.Host4("192.0.2.4", 4, s.Now)
	short.Binding.Valid = 100
	s.State("x", a, storetest.PairPool(), kept, own, short)
	s.State("x", b, storetest.PairPool(), kept)
	s.LookAfter(10_000, "a", "b")
	s.LookAlone(10, proof.Apart, "b")
	s.Send("x", b.Epoch, storetest.Host4("192.0.2.3", 3, s.Now))
	s.LookAlone(10, proof.Apart, "b")
	s.Now += 10_000
	s.State("x", storetest.Run("b", 10), storetest.PairPool(), kept)
	s.LookAlone(100, proof.Apart, "b")
	s.State("x", storetest.Run("a", 11), storetest.PairPool(), kept, own)
	s.LookAfter(850_000, "a", "b")
	s.WantFree(t, "less than a lifetime after the loss", false, proof.Updated, "a", "b")
	s.LookAfter(60_000, "a", "b")
	s.WantFree(t, "a lifetime after the loss", true, proof.Updated, "a", "b")
}

// Both servers are restored while their agents look. Later b's agent returns from an outage, and lacks only a lease that has run out.
func TestLaterResyncDoesNotCountThePartnersLossAgain(t *testing.T) {
	s, a, b := storetest.NewPair(storetest.PairPool())
	s.SetLevel(level.Max)
	own, lost := storetest.Host4("192.0.2.1", 1, s.Now), storetest.Host4("192.0.2.2", 2, s.Now)
	s.State("x", b, storetest.PairPool(), own, lost)
	s.Now += 100
	s.State("x", a, storetest.PairPool(), lost)
	s.LookAfter(10_000, "a", "b")
	s.Now += 10_000
	short := storetest.Host4("192.0.2.3", 3, s.Now)
	short.Binding.Valid = 100
	s.State("x", storetest.Run("a", 10), storetest.PairPool())
	s.State("x", storetest.Run("b", 11), storetest.PairPool(), own, short)
	s.LookAfter(90_000, "a", "b")
	s.Now += 20_000
	s.State("x", storetest.Run("b", 12), storetest.PairPool(), own)
	s.LookAfter(850_000, "a", "b")
	s.WantFree(t, "less than a lifetime after the loss", false, proof.Updated, "a", "b")
	s.LookAfter(60_000, "a", "b")
	s.WantFree(t, "a lifetime after the loss", true, proof.Updated, "a", "b")
}

// Server b renews a lease while a is down, and loses it. When a returns, its own version has run out, so it has lost nothing.
func TestExpiredClaimDoesNotCountThePartnersLossAgain(t *testing.T) {
	s, a, b := storetest.NewPair(storetest.PairPool())
	s.SetLevel(level.Max)
	first := storetest.Host4("192.0.2.1", 1, s.Now)
	first.Binding.Valid = 100
	short := storetest.Host4("192.0.2.2", 2, s.Now)
	short.Binding.Valid = 100
	s.State("x", b, storetest.PairPool(), first)
	s.State("x", a, storetest.PairPool(), first)
	s.LookAfter(10_000, "a", "b")
	s.Send("x", b.Epoch, storetest.Host4("192.0.2.1", 1, s.Now))
	s.Now += 20_000
	s.State("x", storetest.Run("b", 10), storetest.PairPool(), short)
	s.Send("x", a.Epoch, short)
	s.LookAfter(200_000, "b")
	s.Now += 20_000
	s.State("x", storetest.Run("a", 11), storetest.PairPool(), short)
	s.LookAfter(750_000, "a", "b")
	s.WantFree(t, "less than a lifetime after the loss", false, proof.Updated, "a", "b")
	s.LookAfter(60_000, "a", "b")
	s.WantFree(t, "a lifetime after the loss", true, proof.Updated, "a", "b")
}
