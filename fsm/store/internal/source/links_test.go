package source_test

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// manySubnets takes three log entries to remove, because each has a prefix and a pool.
const manySubnets = 3 * source.RetireLimit / 2

// subnets4 defines manySubnets subnets from 10.FIRST.0.0/24 on, whose pools are the lower or upper halves. The last by label is lastSubnet.
func subnets4(first, half int) (out []binding.Change) {
	for i := range manySubnets {
		at := fmt.Sprintf("10.%d.%d.", first+i>>8, i&255)
		out = append(out, storetest.Subnet4(fmt.Sprintf("%05d", i), at+"0/24", fmt.Sprint(at, half*128, "/25")))
	}
	return out
}

const lastSubnet = "10.23.255."

func TestLinksAreRemovedAPartAtATime(t *testing.T) {
	slowtest.Skip(t)
	all := subnets4(0, 0)
	for name, tc := range map[string]struct {
		remove func(*storetest.Driver)
		left   int
	}{
		"resync":        {func(s *storetest.Driver) { s.Unsettled("x", storetest.Run("a", 2), all[0]) }, 1},
		"other subnets": {func(s *storetest.Driver) { s.Unsettled("x", storetest.Run("a", 2), subnets4(100, 0)...) }, manySubnets},
		"forget all":    {func(s *storetest.Driver) { s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{}) }, 0},
		"forget agent": {func(s *storetest.Driver) {
			s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Agent: "a"})
		}, 0},
		"sent again meanwhile": {func(s *storetest.Driver) {
			s.Unsettled("x", storetest.Run("a", 2))
			s.Send("x", storetest.Run("a", 2).Epoch, all[manySubnets-1], storetest.Subnet4(all[manySubnets-2].Link.Label, "192.0.2.0/24"))
		}, 2},
		"aborted resyncs": {func(s *storetest.Driver) {
			s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", storetest.Run("a", 2))
			for i := 0; i < manySubnets; i += 3 {
				s.Send("x", storetest.Run("a", 2).Epoch, all[i])
			}
			s.Unsettled("x", storetest.Run("a", 3))
			s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", storetest.Run("a", 4))
			s.Send("x", storetest.Run("a", 4).Epoch, storetest.Subnet4("new", "192.0.2.0/24"))
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s, restarted := storetest.NewDriver(), storetest.NewDriver()
			for _, s := range []*storetest.Driver{s, restarted} {
				s.State("x", storetest.Run("a", 1), all...)
				tc.remove(s)
			}
			ticks := 0
			for ; storetest.Context(s.Store).Links.Retiring("x"); ticks++ {
				restarted.Restart(t)
				before := storetest.Context(s.Store).Links.Len()
				sweeping := s.Sources()[0].Sweeping
				_, more := s.Maintain(storetest.Context(s.Store).Index+1, s.Now, 1<<20)
				restarted.Maintain(storetest.Context(restarted.Store).Index+1, s.Now, 1<<20)
				if n := before - storetest.Context(s.Store).Links.Len(); n == 0 || n > source.RetireLimit/2 || !sweeping || !more && storetest.Context(s.Store).Links.Retiring("x") {
					t.Fatalf("a tick has removed %d links; sweeping: %v, more: %v", n, sweeping, more)
				}
				if !bytes.Equal(s.Written(t), restarted.Written(t)) {
					t.Fatal("a restart has changed what a tick does")
				}
			}
			if ticks != 2 || storetest.Context(s.Store).Links.Len() != tc.left {
				t.Errorf("%d links are left after %d ticks, want %d after 2", storetest.Context(s.Store).Links.Len(), ticks, tc.left)
			}
		})
	}
}

func TestRetiredLinksGiveNoNegativeAnswer(t *testing.T) {
	s, kept := storetest.NewDriver(), storetest.Subnet4("kept", "192.0.2.0/24", "192.0.2.0/25")
	expect := func(when, want string, l storetest.Looks) {
		t.Helper()
		if got := s.Judged(l, "192.0.2.10", lastSubnet+"10"); got != want {
			t.Errorf("%s: %q, want %q", when, got, want)
		}
	}
	a := []proof.Look{storetest.Fresh("a", proof.None)}
	s.State("x", storetest.Run("a", 1), append(subnets4(0, 0), kept)...)
	s.State("y", storetest.Run("a", 2), storetest.Subnet4("n", "198.51.100.0/24"))
	s.Unsettled("x", storetest.Run("a", 3), kept)
	expect("the subnet may have gone to y, which does not look", "?? ?", storetest.Looks{"x": a})
	s.Settle()
	expect("it is removed", "F? ?", storetest.Looks{"x": a})
	expect("both look", "Fu u", storetest.Looks{"x": a, "y": a})

	s = storetest.NewDriver()
	all := append(subnets4(0, 0), kept)
	s.State("x", storetest.Run("a", 1), all[manySubnets-1:]...)
	s.State("x", storetest.Run("b", 2), all...)
	b := storetest.Looks{"x": {storetest.Fresh("b", proof.Shared)}}
	expect("b has the pools of a", "FF u", b)
	s.Unsettled("x", storetest.Run("b", 3), kept)
	expect("b has retired one of them", "?? ?", b)
	s.Settle()
	expect("it is removed", "F? ?", b)
}

// A prefix belongs on the first link of its relay. Without the wait of the review it would move again after each part.
func TestBindingsMoveOnceWhileLinksAreRemoved(t *testing.T) {
	s, relay := storetest.NewDriver(), netip.MustParseAddr("2001:db8:ffff::1")
	var all []binding.Change
	for i := range manySubnets {
		all = append(all, binding.Change{Event: binding.DefineLink, Link: &binding.Link{Label: fmt.Sprintf("%05d", i),
			Prefixes: []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("2001:db8:1:%x::/64", i))}, Relays: []netip.Addr{relay}}})
	}
	lease := storetest.Grant6(1, s.Now)
	lease.Binding.Chain = binding.AppendChain(nil, relay, []binding.Level{{Link: relay, Peer: netip.MustParseAddr("fe80::1")}})
	s.State6("x", storetest.Run("a", 1), append(all, lease)...)
	s.Unsettled("x", storetest.Run("a", 2), all[manySubnets-1], lease)
	for more := true; more; {
		_, more = s.Maintain(storetest.Context(s.Store).Index+1, s.Now, 1000)
		if n := (&storetest.Site{Store: s.Store}).Selected(relay.String()); n != 1 {
			t.Fatalf("the relay gets %d leases", n)
		}
	}
	if storetest.Table(s.Store).Sums.Ended != 1 {
		t.Errorf("the lease has left %d ends", storetest.Table(s.Store).Sums.Ended)
	}
}

func TestAnAgentWithManySubnetsIsReplaced(t *testing.T) {
	for half, want := range [][]string{{"new"}, {"new", "old"}} {
		s := storetest.NewDriver()
		s.State("x", storetest.Run("old", 1), subnets4(0, 0)...)
		s.State("x", storetest.Run("new", 2), subnets4(0, half)...)
		s.Complete(storetest.Context(s.Store).Index+1, s.Now, []proof.Record{{Source: 1, Agent: "new", Complete: s.Now, Sole: true}})
		var got []string
		for _, a := range storetest.Sources(s.Store).All[0].Proof.Agents() {
			got = append(got, a.Agent)
		}
		if !slices.Equal(got, want) || storetest.Context(s.Store).Links.Retiring("x") != (half == 0) {
			t.Errorf("pools in half %d: the agents are %v, want %v; retiring: %v", half, got, want, storetest.Context(s.Store).Links.Retiring("x"))
		}
	}
}
