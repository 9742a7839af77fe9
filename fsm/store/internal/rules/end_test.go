package rules_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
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

// A client releases its lease, and gets it again at a while b is down. Then b boots with its clock behind, and dates the release just now.
func TestListedReleaseDoesNotEndTheReturn(t *testing.T) {
	for happened, tc := range map[string]struct {
		ports   []string
		valid   uint32
		isInUse bool
	}{
		"a release":                    {[]string{"P"}, 1000, true},
		"a move before the release":    {[]string{"P", "Q"}, 1000, true},
		"the first lease is forgotten": {[]string{"P"}, 30, true},
		"a second release":             {[]string{"P"}, 1000, false},
	} {
		s, a, b := storetest.NewPair()
		var lease binding.Change
		grant := func(port string, valid uint32, epochs ...uint64) {
			lease = storetest.Grant4(binding.Lease4{Address: netip.MustParseAddr(storetest.PairAddress), HardwareType: 1, HardwareAddress: []byte{1},
				RelayAgentInfo: []byte("\x01\x01" + port)}, s.Now)
			lease.Binding.Valid = valid
			for _, epoch := range epochs {
				s.Send("x", epoch, lease)
			}
		}
		for _, port := range tc.ports {
			grant(port, tc.valid, a.Epoch, b.Epoch)
			s.LookAfter(10_000, "a", "b")
		}
		release := s.EndOf(lease, binding.Released)
		release.Binding.Stamp = lease.Binding.Stamp
		s.Send("x", a.Epoch, release)
		s.Send("x", b.Epoch, release)
		s.LookAfter(60_000, "a", "b")
		grant("Q", 1000, a.Epoch)
		s.LookAlone(20, proof.Apart, "a")
		if release.Binding.LastTransaction = s.Now; !tc.isInUse {
			release.Binding.Stamp = lease.Binding.Stamp
		}
		s.State("x", storetest.Run("b", 3), release)
		if isKept := storetest.Sources(s.Store).ByName["x"].Leases == 1; isKept != tc.isInUse {
			t.Errorf("%s: the lease is kept: %v", happened, isKept)
		}
	}
}

// A decline names no client. While a pair is apart, it may be that of the partner's client. So the lease stays until its client takes another.
func TestDeclineWhileThePartnerIsDown(t *testing.T) {
	for _, seconds := range []int{1, 2} { // from the first lease to the next
		s, _, b := storetest.NewPair()
		s.LookAlone(10, proof.Apart, "a", "b")
		grant := storetest.Grant6(1, s.Now)
		grant.Binding.IAID = 1
		s.Send("x", b.Epoch, grant)
		s.LookAlone(seconds, proof.Apart, "a", "b")
		decline := s.EndOf(grant, binding.Declined)
		decline.Binding.DUID = nil
		s.Send("x", b.Epoch, decline)
		_, isKept := s.Active(1)
		knownCase(t, !isKept, "the client takes no other lease")
		next := storetest.Grant6(2, s.Now)
		next.Binding.DUID, next.Binding.IAID = grant.Binding.DUID, 1
		s.Send("x", b.Epoch, next)
		s.LookAlone(2, proof.Apart, "a", "b")
		if _, isKept = s.Active(1); seconds == 1 {
			knownCase(t, !isKept, "the next lease may be of the same transaction")
		} else if isKept {
			t.Error("the declined lease stays, although its client has another")
		}
	}
}
