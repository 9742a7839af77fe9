package store

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// states makes a full statement of prefixes of client 1, each in a batch of its own.
func (s *told) states(st Statement, leases ...lease) {
	s.BeginStatement(s.index, s.clock, "kea", st)
	for _, l := range leases {
		s.tell(st.Epoch, l)
	}
	s.EndStatement(s.index, s.clock, "kea", st.Epoch, 0)
}

// restart goes on with a store that is restored from a snapshot.
func (s *told) restart() {
	s.t.Helper()
	v := s.Snapshot()
	defer v.Release()
	var buf bytes.Buffer
	if _, err := v.WriteTo(&buf); err != nil {
		s.t.Fatal(err)
	}
	restored, err := Restore(&buf)
	errtest.Must(s.t, err)
	restored.KeepLastTransaction()
	restored.ReviveSwept()
	restored.TakeExpiryForSilence()
	restored.JudgeSilence()
	s.Store = restored
}

// TestReplacedBeforeTheLossIsKnown has a client get another prefix before the cluster hears that its server has lost something. It had prefixes
// 1 and 2, of two transactions.
func TestReplacedBeforeTheLossIsKnown(t *testing.T) {
	one, two, three := lease{prefix: 1, second: 500, link: "2001:db8:5::1"}, lease{prefix: 2, second: 600, link: "2001:db8:5::1"}, lease{prefix: 3, second: 900}
	first, forgot := Statement{Epoch: 1, Agent: "a", Memory: 10}, Statement{Epoch: 2, Agent: "a", Memory: 11}
	for _, tc := range []struct {
		name string
		then func(s *told)
		want string
	}{
		{"the statement has another prefix", func(s *told) { s.states(forgot, three) }, "[3@900]"},
		{"it has an old one too, later", func(s *told) { s.states(forgot, three, two) }, "[2@600 3@900]"},
		{"it has an old one too, earlier", func(s *told) { s.states(forgot, two, three) }, "[2@600 3@900]"},
		{"it has no memory", func(s *told) { s.states(Statement{Epoch: 2, Agent: "a"}, three) }, "[3@900]"},
		{"the agent reads the lease file first", func(s *told) { s.tell(2, three); s.states(forgot, three) }, "[3@900]"},
		{"the statement breaks off", func(s *told) { s.BeginStatement(s.index, s.clock, "kea", forgot); s.tell(2, three) }, "[1@500 2@600 3@900]"},
		{"and is made again", func(s *told) {
			s.BeginStatement(s.index, s.clock, "kea", forgot)
			s.tell(2, three)
			s.states(Statement{Epoch: 3, Agent: "a", Memory: 11}, three)
		}, "[3@900]"},
		{"it is of another agent", func(s *told) { s.states(Statement{Epoch: 2, Agent: "b", Memory: 20}, three) }, "[1@500 2@600 3@900]"},
		{"the newer of both is left", func(s *told) { s.states(forgot, two) }, "[1@500 2@600]"},
		{"and was renewed", func(s *told) { s.states(forgot, lease{prefix: 2, second: 900, link: two.link}) }, "[1@500 2@900]"},
		{"and is on another link", func(s *told) { s.states(forgot, lease{prefix: 2, second: 900}) }, "[1@500 2@900]"},
		{"a backup has an older prefix", func(s *told) { s.states(forgot, lease{prefix: 3, second: 100}) }, "[1@500 2@600 3@100]"},
		{"a backup seems newer, but runs out sooner", func(s *told) { s.states(forgot, lease{prefix: 3, second: 900, valid: 6000}) }, "[1@500 2@600 3@900]"},
		{"another device has the DUID", func(s *told) { s.states(forgot, lease{prefix: 3, second: 900, link: "2001:db8:6::1"}) }, "[1@500 2@600 3@900]"},
		{"the server had all three before its loss", func(s *told) {
			s.states(first, three, one, two)
			s.states(forgot, three)
		}, "[1@500 2@600 3@900]"},
		{"and another agent began a statement between them", func(s *told) {
			s.BeginStatement(s.index, s.clock, "kea", first)
			s.tell(1, one, two)
			s.BeginStatement(s.index, s.clock, "kea", Statement{Epoch: 3, Agent: "b", Memory: 20})
			s.tell(1, three)
			s.EndStatement(s.index, s.clock, "kea", 1, 0)
			s.states(forgot)
		}, "[1@500 2@600 3@900]"},
		{"a renewal of the same transaction comes late", func(s *told) {
			s.states(forgot, three)
			s.settle()
			s.tell(2, lease{prefix: 1, second: 900, link: one.link})
		}, "[1@900 3@900]"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newTold(t)
			s.states(first, one, two)
			s.settle()
			tc.then(s)
			if got := s.holds(); got != tc.want {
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
		s := newTold(t)
		s.defines(1, "first", "second")
		for i, prefix := range []string{tc.old, tc.now} {
			st := Statement{Epoch: uint64(1 + i), Agent: "a", Memory: uint64(10 + i)}
			s.BeginStatement(s.index, s.clock, "kea", st)
			s.Apply(Batch{Index: s.index + 1, Clock: s.clock, Source: "kea", Epoch: st.Epoch, Changes: []binding.Change{{Event: binding.Upsert, Binding: binding.Binding{
				Kind: tc.kind, Prefix: netip.MustParsePrefix(prefix), DUID: []byte("client 1"), IAID: 1, Valid: 7200, Stamp: uint32(500 + 100*i), LastTransaction: binding.Time(500+100*i) * 1000}}}})
			s.EndStatement(s.index, s.clock, "kea", st.Epoch, 0)
			s.settle()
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
		s := newTold(t)
		var had, has []lease
		for n := range 7 {
			l := lease{prefix: n, second: 900 + n}
			if n < 4 {
				l.second = rapid.IntRange(500, 503).Draw(r, "second")
				had = append(had, l)
			}
			if rapid.Bool().Draw(r, "stated") {
				has = append(has, l)
			}
		}
		perhapsRestart := func() {
			if rapid.Bool().Draw(r, "restart") {
				s.restart()
			}
		}
		s.states(Statement{Epoch: 1, Agent: "a", Memory: 10}, had...)
		s.BeginStatement(s.index, s.clock, "kea", Statement{Epoch: 2, Agent: "a", Memory: 11})
		for _, l := range rapid.Permutation(has).Draw(r, "order") {
			s.tell(2, l)
			perhapsRestart()
		}
		s.EndStatement(s.index, s.clock, "kea", 2, 0)
		perhapsRestart()

		left := has
		if !slices.ContainsFunc(has, func(l lease) bool { return !slices.Contains(had, l) }) {
			left = had
		}
		var want []string
		for _, l := range left {
			want = append(want, fmt.Sprintf("%d@%d", l.prefix, l.second))
		}
		if got := s.holds(); got != fmt.Sprint(want) {
			r.Fatalf("%s are there, want %v", got, want)
		}
	})
}
