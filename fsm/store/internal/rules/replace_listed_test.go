package rules_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

// TestReplacedBeforeTheLossIsKnown has a client get another prefix before the cluster hears that its server has lost something. It had prefixes
// 1 and 2, of two transactions.
func TestReplacedBeforeTheLossIsKnown(t *testing.T) {
	one, two, three := storetest.Lease{Prefix: 1, Second: 500, Link: "2001:db8:5::1"}, storetest.Lease{Prefix: 2, Second: 600, Link: "2001:db8:5::1"}, storetest.Lease{Prefix: 3, Second: 900}
	first, forgot := store.Statement{Epoch: 1, Agent: "a", Memory: 10}, store.Statement{Epoch: 2, Agent: "a", Memory: 11}
	for _, tc := range []struct {
		name string
		then func(s *storetest.Server)
		want string
	}{
		{"the statement has another prefix", func(s *storetest.Server) { s.States(forgot, three) }, "[3@900]"},
		{"it has an old one too, later", func(s *storetest.Server) { s.States(forgot, three, two) }, "[2@600 3@900]"},
		{"it has an old one too, earlier", func(s *storetest.Server) { s.States(forgot, two, three) }, "[2@600 3@900]"},
		{"it has no memory", func(s *storetest.Server) { s.States(store.Statement{Epoch: 2, Agent: "a"}, three) }, "[3@900]"},
		{"the agent reads the lease file first", func(s *storetest.Server) { s.Tell(2, three); s.States(forgot, three) }, "[3@900]"},
		{"the statement breaks off", func(s *storetest.Server) {
			s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", forgot)
			s.Tell(2, three)
		}, "[1@500 2@600 3@900]"},
		{"and is made again", func(s *storetest.Server) {
			s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", forgot)
			s.Tell(2, three)
			s.States(store.Statement{Epoch: 3, Agent: "a", Memory: 11}, three)
		}, "[3@900]"},
		{"it is of another agent", func(s *storetest.Server) { s.States(store.Statement{Epoch: 2, Agent: "b", Memory: 20}, three) }, "[1@500 2@600 3@900]"},
		{"the newer of both is left", func(s *storetest.Server) { s.States(forgot, two) }, "[1@500 2@600]"},
		{"and was renewed", func(s *storetest.Server) { s.States(forgot, storetest.Lease{Prefix: 2, Second: 900, Link: two.Link}) }, "[1@500 2@900]"},
		{"and is on another link", func(s *storetest.Server) { s.States(forgot, storetest.Lease{Prefix: 2, Second: 900}) }, "[1@500 2@900]"},
		{"a backup has an older prefix", func(s *storetest.Server) { s.States(forgot, storetest.Lease{Prefix: 3, Second: 100}) }, "[1@500 2@600 3@100]"},
		{"a backup seems newer, but runs out sooner", func(s *storetest.Server) { s.States(forgot, storetest.Lease{Prefix: 3, Second: 900, Valid: 6000}) }, "[1@500 2@600 3@900]"},
		{"another device has the DUID", func(s *storetest.Server) {
			s.States(forgot, storetest.Lease{Prefix: 3, Second: 900, Link: "2001:db8:6::1"})
		}, "[1@500 2@600 3@900]"},
		{"the server had all three before its loss", func(s *storetest.Server) {
			s.States(first, three, one, two)
			s.States(forgot, three)
		}, "[1@500 2@600 3@900]"},
		{"and another agent began a statement between them", func(s *storetest.Server) {
			s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", first)
			s.Tell(1, one, two)
			s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", store.Statement{Epoch: 3, Agent: "b", Memory: 20})
			s.Tell(1, three)
			s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 1, store.StatementEnd{})
			s.States(forgot)
		}, "[1@500 2@600 3@900]"},
		{"a renewal of the same transaction comes late", func(s *storetest.Server) {
			s.States(forgot, three)
			s.Settle()
			s.Tell(2, storetest.Lease{Prefix: 1, Second: 900, Link: one.Link})
		}, "[1@900 3@900]"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := storetest.NewServer(t)
			s.States(first, one, two)
			s.Settle()
			tc.then(s)
			if got := s.Holds(); got != tc.want {
				t.Errorf("%s are there, want %s", got, tc.want)
			}
		})
	}
}

// TestReplacedWithoutRelayData has a server that stores no relay data lose a lease, and state another with the same DUID and IAID. On another
// link, that may be of another device: ISC dhcpd keeps only the newer of the two.
func TestReplacedWithoutRelayData(t *testing.T) {
	for _, tc := range []struct {
		kind     binding.Kind
		old, now string
		want     uint64 // bindings
	}{
		{binding.NA, "2001:db8:7::1/128", "2001:db8:7::2/128", 1},
		{binding.NA, "2001:db8:7::1/128", "2001:db8:8::1/128", 2},
		{binding.PD, "2001:db8:0:100::/56", "2001:db8:0:200::/56", 1},
		{binding.PD, "2001:db8:0:100::/56", "2001:db8:1:100::/56", 2},
		{binding.PD, "2001:db8:7:100::/56", "2001:db8:8:100::/56", 1}, // no link is known of either
	} {
		s := storetest.NewServer(t)
		s.Defines(1, "first", "second")
		for i, prefix := range []string{tc.old, tc.now} {
			st := store.Statement{Epoch: uint64(1 + i), Agent: "a", Memory: uint64(10 + i)}
			s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", st)
			s.Apply(store.Batch{Index: storetest.Context(s.Store).Index + 1, Clock: s.Clock, Source: "kea", Epoch: st.Epoch, Changes: []binding.Change{{Event: binding.Upsert, Binding: binding.Binding{
				Kind: tc.kind, Prefix: netip.MustParsePrefix(prefix), DUID: []byte("client 1"), IAID: 1, Valid: 7200, Stamp: uint32(500 + 100*i), LastTransaction: binding.Time(500+100*i) * 1000}}}})
			s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", st.Epoch, store.StatementEnd{})
			s.Settle()
		}
		if got := s.Sources()[0].Bindings; got != tc.want {
			t.Errorf("%s, then %s: %d bindings, want %d", tc.old, tc.now, got, tc.want)
		}
	}
}

// TestReplacedInAnyOrder has a server state, after a loss, some of a client's old prefixes and perhaps new ones, in any order, while the node
// restarts at any time. What is stated stays. What is missing ends if there is a new prefix, and only then.
func TestReplacedInAnyOrder(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		s := storetest.NewServer(t)
		var had, has []storetest.Lease
		for n := range 7 {
			l := storetest.Lease{Prefix: n, Second: 900 + n}
			if n < 4 {
				l.Second = rapid.IntRange(500, 503).Draw(r, "second")
				had = append(had, l)
			}
			if rapid.Bool().Draw(r, "stated") {
				has = append(has, l)
			}
		}
		perhapsRestart := func() {
			if rapid.Bool().Draw(r, "restart") {
				s.Restart()
			}
		}
		s.States(store.Statement{Epoch: 1, Agent: "a", Memory: 10}, had...)
		s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", store.Statement{Epoch: 2, Agent: "a", Memory: 11})
		for _, l := range rapid.Permutation(has).Draw(r, "order") {
			s.Tell(2, l)
			perhapsRestart()
		}
		s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 2, store.StatementEnd{})
		perhapsRestart()

		left := has
		if !slices.ContainsFunc(has, func(l storetest.Lease) bool { return !slices.Contains(had, l) }) {
			left = had
		}
		var want []string
		for _, l := range left {
			want = append(want, fmt.Sprintf("%d@%d", l.Prefix, l.Second))
		}
		if got := s.Holds(); got != fmt.Sprint(want) {
			r.Fatalf("%s are there, want %v", got, want)
		}
	})
}
