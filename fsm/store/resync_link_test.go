package store

import (
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
)

// defines states links of the source, each with a prefix of its own.
func (s *told) defines(epoch uint64, labels ...string) {
	s.clock++
	b := Batch{Index: uint64(s.clock), Clock: s.clock, Source: "kea", Epoch: epoch}
	for i, label := range labels {
		prefix := netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, 5: byte(i)}), 48)
		b.Changes = append(b.Changes, binding.Change{Event: binding.DefineLink, Link: &binding.Link{Label: label, Prefixes: []netip.Prefix{prefix}}})
	}
	s.Apply(b)
}

// TestLinksOfStatementsThatOverlap has a second agent begin to list the links of a source, before the first has come to its end. Links go only
// when a statement lacks them that has listed all since.
func TestLinksOfStatementsThatOverlap(t *testing.T) {
	a, b := Statement{Epoch: 1, Agent: "a", Memory: 10, Links: true}, Statement{Epoch: 2, Agent: "b", Memory: 20, Links: true}
	begin := func(s *told, st Statement) { s.clock++; s.BeginStatement(s.index, s.clock, "kea", st) }
	end := func(s *told, st Statement) { s.EndStatement(s.index, s.clock, "kea", st.Epoch, 0) }
	for name, tc := range map[string]struct {
		steps func(*told)
		want  int
	}{
		"the first ends first":                 {func(s *told) { end(s, a) }, 2},
		"and then the second, which lists one": {func(s *told) { end(s, a); s.defines(2, "one"); end(s, b) }, 1},
		"the second ends first":                {func(s *told) { s.defines(2, "one"); end(s, b); end(s, a) }, 1},
		"the second never ends, and the first begins again": {func(s *told) {
			end(s, a)
			begin(s, a)
			s.defines(1, "one")
			end(s, a)
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTold(t)
			begin(s, a)
			s.defines(1, "one", "two")
			begin(s, b)
			tc.steps(s)
			if got := s.links.Len(); got != tc.want {
				t.Errorf("%d links, want %d", got, tc.want)
			}
		})
	}
}

// TestForgottenSourceMovesNothing: the leases of a source end where they are, although its links go first. Subscribers are told of each once.
func TestForgottenSourceMovesNothing(t *testing.T) {
	s := newTold(t)
	s.PreferProof()
	pool := netip.MustParsePrefix("2001:db8::/32")
	s.Apply(Batch{Index: 1, Clock: s.clock, Source: "kea", Epoch: 1, Changes: []binding.Change{{Event: binding.DefineLink,
		Link: &binding.Link{Label: "a", Prefixes: []netip.Prefix{netip.MustParsePrefix("2001:db8:ffff::/64")}, Pools: []netip.Prefix{pool}}}}})
	s.list(Statement{Epoch: 1, Agent: "a", Memory: 10}, [2]int{1, 500}, [2]int{2, 500}, [2]int{3, 500})
	before := s.mark
	s.Forget(s.index, s.clock, "kea", Forget{})
	if got := s.settle(); got != "[]" {
		t.Errorf("%s are there", got)
	}
	if n := s.mark - before; n != 3 {
		t.Errorf("%d changes, want the ends of 3 leases", n)
	}
}

// TestCompleteListOfMovedLeases: a complete list begins with a changed link, which moves a lease, and has an older copy of that lease. The list does
// not lack it.
func TestCompleteListOfMovedLeases(t *testing.T) {
	s := newTold(t)
	s.PreferProof()
	define := func(epoch uint64, pool string) {
		s.clock++
		s.Apply(Batch{Index: uint64(s.clock), Clock: s.clock, Source: "kea", Epoch: epoch, Changes: []binding.Change{{Event: binding.DefineLink, Link: &binding.Link{Label: "a",
			Prefixes: []netip.Prefix{netip.MustParsePrefix("2001:db8:ffff::/64")}, Pools: []netip.Prefix{netip.MustParsePrefix(pool)}}}}})
	}
	define(1, "2001:db9::/32")
	s.list(Statement{Epoch: 1, Agent: "a", Memory: 10}, [2]int{1, 500}, [2]int{2, 500})
	s.clock += 60_000
	before := s.mark
	s.BeginStatement(s.index, s.clock, "kea", Statement{Epoch: 2, All: true})
	define(2, "2001:db8::/32")
	if s.settle(); s.mark == before {
		t.Fatal("the changed link moved nothing")
	}
	s.say(2, [2]int{1, 490}, [2]int{2, 500})
	s.EndStatement(s.index, s.clock, "kea", 2, 0)
	if got := s.settle(); got != "[1 2]" {
		t.Errorf("%s are there", got)
	}
}
