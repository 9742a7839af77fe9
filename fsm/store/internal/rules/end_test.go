package rules_test

import (
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

var (
	ownServer     = storetest.Reporter{Source: "x", Statement: storetest.Run("a", 1)}
	partnerServer = storetest.Reporter{Source: "x", Statement: storetest.Run("b", 2)}
)

// oneLease is a store with the lease that a decision is about.
type oneLease struct {
	*storetest.Driver
	grant binding.Change
}

// newOneLease returns an empty store, and a lease of a prefix with a lifetime of 20 s. The lease has not been reported to the store yet.
func newOneLease() oneLease {
	s := &storetest.Driver{Store: store.New(), Now: 1_800_000_000_000}
	s.SetLevel(level.Max)
	grant := storetest.Grant6(1, s.Now)
	grant.Binding.IAID = 1
	return oneLease{s, grant}
}

// Server a restarts after a release, and its agent repeats that. The client has got the lease again from b, or a has had that lease unseen.
func TestRepeatedReleaseSparesThePartnersNextLease(t *testing.T) {
	for later, want := range map[binding.Time]uint64{0: 0, 1000: 1, 4000: 1, 9000: 1} {
		s, _, b := storetest.NewPair()
		s.SetLevel(level.Max)
		released := storetest.Grant6(1, s.Now)
		s.Now += later
		s.Send("x", b.Epoch, storetest.Grant6(1, s.Now))
		s.Now += 20_000
		release := s.EndOf(released, binding.Released)
		release.Binding.LastTransaction = released.Binding.LastTransaction + 5000 // as Kea's agent dates it
		s.State6("x", storetest.Run("a", 3), release)
		s.WantLeases(t, fmt.Sprintf("granted %d ms after the released lease", later), want)
	}
}

// A single server lists a released lease after its agent's restart. Only within the second of that lease can the client have got it again.
func TestClientReturnsWhileTheAgentRestarts(t *testing.T) {
	for _, reason := range []binding.State{binding.Released, binding.Deleted} {
		for later, want := range map[binding.Time]uint64{900: 1, 3000: 0} {
			s := newOneLease()
			s.State6("x", ownServer.Statement, s.grant)
			s.Now += later
			release := s.EndOf(s.grant, reason)
			release.Binding.LastTransaction = s.Now
			s.Send("x", ownServer.Epoch, release)
			s.Now += 5000
			s.State6("x", storetest.Run("a", 2), s.grant)
			if reason == binding.Deleted { // an operator may have deleted the lease while the client still uses it, so the listed lease is accepted
				want = 1
			}
			s.WantLeases(t, fmt.Sprintf("%v after %d ms", reason, later), want)
		}
	}
}
