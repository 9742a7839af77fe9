package store

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"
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
	if err != nil {
		s.t.Fatal(err)
	}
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
		{"another device has the DUID", func(s *told) { s.states(forgot, lease{prefix: 3, second: 900, link: "2001:db8:6::1"}) }, "[1@500 2@600 3@900]"},
		{"the server had all three before its loss", func(s *told) {
			s.states(first, three, one, two)
			s.states(forgot, three)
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
