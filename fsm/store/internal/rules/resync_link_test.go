package rules_test

import (
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

// TestLinksOfStatementsThatOverlap has a second agent begin to list the links of a source, before the first has come to its end. Links go only
// when a statement lacks them that has listed all since.
func TestLinksOfStatementsThatOverlap(t *testing.T) {
	a, b := store.Statement{Epoch: 1, Agent: "a", Memory: 10, Links: true}, store.Statement{Epoch: 2, Agent: "b", Memory: 20, Links: true}
	begin := func(s *storetest.Server, st store.Statement) {
		s.Clock++
		s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", st)
	}
	end := func(s *storetest.Server, st store.Statement) {
		s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", st.Epoch, store.StatementEnd{})
	}
	for name, tc := range map[string]struct {
		steps func(*storetest.Server)
		want  int
	}{
		"the first ends first":                 {func(s *storetest.Server) { end(s, a) }, 2},
		"and then the second, which lists one": {func(s *storetest.Server) { end(s, a); s.Defines(2, "one"); end(s, b) }, 1},
		"the second ends first":                {func(s *storetest.Server) { s.Defines(2, "one"); end(s, b); end(s, a) }, 1},
		"the second never ends, and the first begins again": {func(s *storetest.Server) {
			end(s, a)
			begin(s, a)
			s.Defines(1, "one")
			end(s, a)
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := storetest.NewServer(t)
			begin(s, a)
			s.Defines(1, "one", "two")
			begin(s, b)
			tc.steps(s)
			if got := storetest.Context(s.Store).Links.Len(); got != tc.want {
				t.Errorf("%d links, want %d", got, tc.want)
			}
		})
	}
}

// TestForgottenSourceMovesNothing: the leases of a source end where they are, although its links go first. Subscribers are told of each once.
func TestForgottenSourceMovesNothing(t *testing.T) {
	s := storetest.NewServer(t)
	pool := netip.MustParsePrefix("2001:db8::/32")
	s.Apply(store.Batch{Index: 1, Clock: s.Clock, Source: "kea", Epoch: 1, Changes: []binding.Change{{Event: binding.DefineLink,
		Link: &binding.Link{Label: "a", Prefixes: []netip.Prefix{netip.MustParsePrefix("2001:db8:ffff::/64")}, Pools: []netip.Prefix{pool}}}}})
	s.List(store.Statement{Epoch: 1, Agent: "a", Memory: 10}, [2]int{1, 500}, [2]int{2, 500}, [2]int{3, 500})
	before := s.Change()
	s.Forget(storetest.Context(s.Store).Index, s.Clock, "kea", store.Forget{})
	if got := s.Settle(); got != "[]" {
		t.Errorf("%s are there", got)
	}
	if n := s.Change() - before; n != 3 {
		t.Errorf("%d changes, want the ends of 3 leases", n)
	}
}

// TestCompleteListOfMovedLeases: a complete list begins with a changed link, which moves a lease, and has an older copy of that lease. The list does
// not lack it.
func TestCompleteListOfMovedLeases(t *testing.T) {
	s := storetest.NewServer(t)
	define := func(epoch uint64, pool string) {
		s.Clock++
		s.Apply(store.Batch{Index: uint64(s.Clock), Clock: s.Clock, Source: "kea", Epoch: epoch, Changes: []binding.Change{{Event: binding.DefineLink, Link: &binding.Link{Label: "a",
			Prefixes: []netip.Prefix{netip.MustParsePrefix("2001:db8:ffff::/64")}, Pools: []netip.Prefix{netip.MustParsePrefix(pool)}}}}})
	}
	define(1, "2001:db9::/32")
	s.List(store.Statement{Epoch: 1, Agent: "a", Memory: 10}, [2]int{1, 500}, [2]int{2, 500})
	s.Clock += 60_000
	before := s.Change()
	s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", store.Statement{Epoch: 2, All: true})
	define(2, "2001:db8::/32")
	if s.Settle(); s.Change() == before {
		t.Fatal("the changed link moved nothing")
	}
	s.Say(2, [2]int{1, 490}, [2]int{2, 500})
	s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 2, store.StatementEnd{})
	if got := s.Settle(); got != "[1 2]" {
		t.Errorf("%s are there", got)
	}
}
