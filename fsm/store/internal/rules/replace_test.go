package rules_test

import (
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

// TestReplacedAfterALoss has a server lose what it remembers, while a client has prefixes 1 and 2. What it tells of the client then ends only
// what the client does not have any more, in whatever order it is told.
func TestReplacedAfterALoss(t *testing.T) {
	for _, tc := range []struct {
		name string
		told []storetest.Lease
		want string
	}{
		{"another prefix instead of both", []storetest.Lease{{Prefix: 3, Second: 900}}, "[3@900]"},
		{"another prefix, then a renewal", []storetest.Lease{{Prefix: 3, Second: 900}, {Prefix: 2, Second: 900}}, "[2@900 3@900]"},
		{"a renewal, then another prefix", []storetest.Lease{{Prefix: 2, Second: 900}, {Prefix: 3, Second: 900}}, "[2@900 3@900]"},
		{"one moves to another link", []storetest.Lease{{Prefix: 1, Second: 900, Link: "2001:db8:5::1"}, {Prefix: 2, Second: 900, Link: "2001:db8:5::1"}}, "[1@900 2@900]"},
		{"a lease from a restored backup", []storetest.Lease{{Prefix: 3, Second: 100}}, "[1@500 2@500 3@100]"},
		{"a lease of the same transaction", []storetest.Lease{{Prefix: 3, Second: 500}}, "[1@500 2@500 3@500]"},
		{"the server has the replaced one again", []storetest.Lease{{Prefix: 3, Second: 900}, {Prefix: 2, Second: 500}}, "[2@500 3@900]"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := storetest.NewServer(t)
			a := store.Statement{Epoch: 1, Agent: "a", Memory: 10}
			s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", a)
			s.Tell(1, storetest.Lease{Prefix: 1, Second: 500}, storetest.Lease{Prefix: 2, Second: 500})
			s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 1, store.StatementEnd{})
			s.Settle()
			a.Memory = 11
			s.List(a)
			s.Tell(1, tc.told...)
			if got := s.Holds(); got != tc.want {
				t.Errorf("%s are there, want %s", got, tc.want)
			}
		})
	}
}

// TestReplacedOnOneOfTwoLinks has two devices with one DUID and IAID, each behind a relay of its own. After their server has lost what it remembers,
// one gets another prefix. This ends only the prefix that was behind the same link-address, or unrelayed.
func TestReplacedOnOneOfTwoLinks(t *testing.T) {
	const one, two = "2001:db8:5::1", "2001:db8:6::1"
	for _, tc := range []struct{ first, second, now, want string }{
		{one, two, two, "[1@500 3@900]"},
		{one, two, one, "[2@500 3@900]"},
		{one, one, one, "[3@900]"},
		{one, "", two, "[1@500 3@900]"},
		{one, two, "", "[3@900]"},
	} {
		s := storetest.NewServer(t)
		a := store.Statement{Epoch: 1, Agent: "a", Memory: 10}
		s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", a)
		s.Tell(1, storetest.Lease{Prefix: 1, Second: 500, Link: tc.first}, storetest.Lease{Prefix: 2, Second: 500, Link: tc.second})
		s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 1, store.StatementEnd{})
		s.Settle()
		a.Memory = 11
		s.List(a)
		s.Tell(1, storetest.Lease{Prefix: 3, Second: 900, Link: tc.now})
		if got := s.Holds(); got != tc.want {
			t.Errorf("behind %q, %q and now %q: %s are there, want %s", tc.first, tc.second, tc.now, got, tc.want)
		}
	}
}

// TestAnotherLeaseOfAnUnknownIAID has a server lose a client's first prefix, and give it a second one. Feeds that do not know IAIDs state 0, so the
// second may be of another identity association, and the client may use both.
func TestAnotherLeaseOfAnUnknownIAID(t *testing.T) {
	for iaid, want := range []string{"[1@500 2@900]", "[2@900]"} {
		s := storetest.NewServer(t)
		say := func(n, second int) {
			s.Apply(store.Batch{Index: storetest.Context(s.Store).Index + 1, Clock: s.Clock, Source: "kea", Epoch: 1, Changes: []binding.Change{{Event: binding.Upsert, Binding: binding.Binding{Kind: binding.PD,
				Prefix: storetest.Delegated(n), DUID: []byte("client 1"), IAID: uint32(iaid), Valid: 7200, Stamp: uint32(second), LastTransaction: binding.Time(second) * 1000}}}})
		}
		s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", store.Statement{Epoch: 1, Agent: "a", Memory: 10})
		say(1, 500)
		s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 1, store.StatementEnd{})
		s.List(store.Statement{Epoch: 1, Agent: "a", Memory: 11})
		if say(2, 900); s.Holds() != want {
			t.Errorf("IAID %d: %s are there, want %s", iaid, s.Holds(), want)
		}
	}
}

// TestExpiredLeaseGetsMoreTime lets a lease expire. Then its server extends it, without a message from the client.
func TestExpiredLeaseGetsMoreTime(t *testing.T) {
	s := storetest.NewServer(t)
	a := store.Statement{Epoch: 1, Agent: "a", Memory: 10}
	s.List(a)
	s.Tell(1, storetest.Lease{Prefix: 1, Second: 900, Valid: 200})
	s.Clock = 1_200_000
	if got := s.Holds(); got != "[]" {
		t.Fatalf("%s are there, want none: it has expired", got)
	}
	if s.Tell(1, storetest.Lease{Prefix: 1, Second: 900, Valid: 200}); s.Holds() != "[]" {
		t.Error("the lease is there without more time")
	}
	if s.Tell(1, storetest.Lease{Prefix: 1, Second: 900, Valid: 7200}); s.Holds() != "[1@900]" {
		t.Error("the lease is away, although it has more time")
	}
}

// TestOldCopyOnAnotherLink has a server list a lease as it was before the client spoke to its partner, from another link or the same. The
// statement does not lack the lease, whatever else it proves.
func TestOldCopyOnAnotherLink(t *testing.T) {
	for name, before := range map[string]string{"the same link": "2001:db8:5::1", "another link": "2001:db8:6::1"} {
		t.Run(name, func(t *testing.T) {
			s := storetest.NewServer(t)
			state := func(epoch uint64, leases ...storetest.Lease) {
				s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", store.Statement{Epoch: epoch})
				s.Tell(epoch, leases...)
				s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", epoch, store.StatementEnd{})
			}
			state(1, storetest.Lease{Prefix: 1, Second: 500, Link: "2001:db8:5::1"}, storetest.Lease{Prefix: 2, Second: 600})
			state(2, storetest.Lease{Prefix: 1, Second: 400, Link: before}, storetest.Lease{Prefix: 2, Second: 600})
			if got := s.Holds(); got != "[1@500 2@600]" {
				t.Errorf("%s are there, want both", got)
			}
		})
	}
}
