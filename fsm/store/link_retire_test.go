package store

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// manySubnets takes three log entries to remove, because each has a prefix and a pool.
const manySubnets = 3 * retireLimit / 2

// subnets4 defines manySubnets subnets from 10.FIRST.0.0/24 on, whose pools are the lower or upper halves. The last by label is lastSubnet.
func subnets4(first, half int) (out []binding.Change) {
	for i := range manySubnets {
		at := fmt.Sprintf("10.%d.%d.", first+i>>8, i&255)
		out = append(out, subnet4(fmt.Sprintf("%05d", i), at+"0/24", fmt.Sprint(at, half*128, "/25")))
	}
	return out
}

const lastSubnet = "10.23.255."

// unsettled is state without the ticks.
func (s *store4) unsettled(source string, st Statement, changes ...binding.Change) {
	s.BeginStatement(s.index+1, s.now, source, st)
	s.apply(source, st.Epoch, changes...)
	s.EndStatement(s.index+1, s.now, source, st.Epoch, 0)
}

func TestLinksAreRemovedAPartAtATime(t *testing.T) {
	slowtest.Skip(t)
	all := subnets4(0, 0)
	for name, tc := range map[string]struct {
		remove func(*store4)
		left   int
	}{
		"resync":        {func(s *store4) { s.unsettled("x", run("a", 2), all[0]) }, 1},
		"other subnets": {func(s *store4) { s.unsettled("x", run("a", 2), subnets4(100, 0)...) }, manySubnets},
		"forget all":    {func(s *store4) { s.Forget(s.index+1, s.now, "x", Forget{}) }, 0},
		"forget agent":  {func(s *store4) { s.Forget(s.index+1, s.now, "x", Forget{Agent: "a"}) }, 0},
		"sent again meanwhile": {func(s *store4) {
			s.unsettled("x", run("a", 2))
			s.apply("x", run("a", 2).Epoch, all[manySubnets-1], subnet4(all[manySubnets-2].Link.Label, "192.0.2.0/24"))
		}, 2},
		"aborted resyncs": {func(s *store4) {
			s.BeginStatement(s.index+1, s.now, "x", run("a", 2))
			for i := 0; i < manySubnets; i += 3 {
				s.apply("x", run("a", 2).Epoch, all[i])
			}
			s.unsettled("x", run("a", 3))
			s.BeginStatement(s.index+1, s.now, "x", run("a", 4))
			s.apply("x", run("a", 4).Epoch, subnet4("new", "192.0.2.0/24"))
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s, restarted := newProving(), newProving()
			for _, s := range []*store4{s, restarted} {
				s.state("x", run("a", 1), all...)
				tc.remove(s)
			}
			ticks := 0
			for ; s.links.Retiring("x"); ticks++ {
				restarted.restart(t)
				before := s.links.Len()
				sweeping := s.Sources()[0].Sweeping
				_, more := s.Maintain(s.index+1, s.now, 1<<20)
				restarted.Maintain(restarted.index+1, s.now, 1<<20)
				if n := before - s.links.Len(); n == 0 || n > retireLimit/2 || !sweeping || !more && s.links.Retiring("x") {
					t.Fatalf("a tick has removed %d links; sweeping: %v, more: %v", n, sweeping, more)
				}
				if !bytes.Equal(s.written(t), restarted.written(t)) {
					t.Fatal("a restart has changed what a tick does")
				}
			}
			if ticks != 2 || s.links.Len() != tc.left {
				t.Errorf("%d links are left after %d ticks, want %d after 2", s.links.Len(), ticks, tc.left)
			}
		})
	}
}

func TestLevel9RemovesLinksAtOnce(t *testing.T) {
	s := newStore4(hasher{})
	s.state("x", run("a", 1), subnets4(0, 0)...)
	if s.unsettled("x", run("a", 2)); s.links.Len() != 0 {
		t.Errorf("%d links are left", s.links.Len())
	}
}

func TestRetiredLinksGiveNoNegativeAnswer(t *testing.T) {
	s, kept := newProving(), subnet4("kept", "192.0.2.0/24", "192.0.2.0/25")
	expect := func(when, want string, l looks) {
		t.Helper()
		if got := s.judged(l, "192.0.2.10", lastSubnet+"10"); got != want {
			t.Errorf("%s: %q, want %q", when, got, want)
		}
	}
	a := []proof.Look{fresh("a", proof.None)}
	s.state("x", run("a", 1), append(subnets4(0, 0), kept)...)
	s.state("y", run("a", 2), subnet4("n", "198.51.100.0/24"))
	s.unsettled("x", run("a", 3), kept)
	expect("the subnet may have gone to y, which does not look", "?? ?", looks{"x": a})
	s.settle()
	expect("it is removed", "F? ?", looks{"x": a})
	expect("both look", "Fu u", looks{"x": a, "y": a})

	s = newProving()
	all := append(subnets4(0, 0), kept)
	s.state("x", run("a", 1), all[manySubnets-1:]...)
	s.state("x", run("b", 2), all...)
	b := looks{"x": {fresh("b", proof.Shared)}}
	expect("b has the pools of a", "FF u", b)
	s.unsettled("x", run("b", 3), kept)
	expect("b has retired one of them", "?? ?", b)
	s.settle()
	expect("it is removed", "F? ?", b)
}

// A prefix belongs on the first link of its relay. Without the wait of the review it would move again after each part.
func TestBindingsMoveOnceWhileLinksAreRemoved(t *testing.T) {
	s, relay := newProving(), netip.MustParseAddr("2001:db8:ffff::1")
	var all []binding.Change
	for i := range manySubnets {
		all = append(all, binding.Change{Event: binding.DefineLink, Link: &binding.Link{Label: fmt.Sprintf("%05d", i),
			Prefixes: []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("2001:db8:1:%x::/64", i))}, Relays: []netip.Addr{relay}}})
	}
	lease := grant6(1, s.now)
	lease.Binding.Chain = binding.AppendChain(nil, relay, []binding.Level{{Link: relay, Peer: netip.MustParseAddr("fe80::1")}})
	s.state6("x", run("a", 1), append(all, lease)...)
	s.unsettled("x", run("a", 2), all[manySubnets-1], lease)
	for more := true; more; {
		_, more = s.Maintain(s.index+1, s.now, 1000)
		if n := (&site{Store: s.Store}).selected(relay.String()); n != 1 {
			t.Fatalf("the relay gets %d leases", n)
		}
	}
	if s.sums.ended != 1 {
		t.Errorf("the lease has left %d ends", s.sums.ended)
	}
}

func TestAnAgentWithManySubnetsIsReplaced(t *testing.T) {
	for half, want := range [][]string{{"new"}, {"new", "old"}} {
		s := newProving()
		s.state("x", run("old", 1), subnets4(0, 0)...)
		s.state("x", run("new", 2), subnets4(0, half)...)
		s.Complete(s.index+1, s.now, []proof.Record{{Source: 1, Agent: "new", Complete: s.now, Sole: true}})
		var got []string
		for _, a := range s.sources[0].proof.agents {
			got = append(got, a.Agent)
		}
		if !slices.Equal(got, want) || s.links.Retiring("x") != (half == 0) {
			t.Errorf("pools in half %d: the agents are %v, want %v; retiring: %v", half, got, want, s.links.Retiring("x"))
		}
	}
}
