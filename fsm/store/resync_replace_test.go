package store

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
)

// lease is a prefix that client 1 has, with the second of its last transaction, in the order in which its server tells.
type lease struct {
	prefix, second int
	link           string // a relay's link-address; empty: it came unrelayed
	valid          uint32 // 0: 7200
}

// tell states prefixes of one identity association of client 1 in one batch.
func (s *told) tell(epoch uint64, leases ...lease) {
	s.clock++
	b := Batch{Index: uint64(s.clock), Clock: s.clock, Source: "kea", Epoch: epoch}
	for _, l := range leases {
		x := binding.Binding{Kind: binding.PD, Prefix: delegated(l.prefix), DUID: []byte("client 1"), IAID: 1, Valid: 7200, Stamp: uint32(l.second),
			LastTransaction: binding.Time(l.second) * 1000}
		if l.valid > 0 {
			x.Valid = l.valid
		}
		if l.link != "" {
			x.Chain = binding.AppendChain(nil, netip.Addr{}, []binding.Level{{Link: netip.MustParseAddr(l.link)}})
		}
		b.Changes = append(b.Changes, binding.Change{Event: binding.Upsert, Binding: x})
	}
	s.Apply(b)
}

// holds is which of the first ten prefixes are in force, and since which second.
func (s *told) holds() string {
	s.t.Helper()
	s.settle()
	v := s.View()
	defer v.Release()
	var got []string
	for n := range 10 {
		var c binding.Client
		for cursor := v.Select(binding.Query{By: binding.ByAddress, Key: binding.Key{Prefix: delegated(n), Delegated: true}}); cursor.Next(&c); {
			for _, e := range c.Entries {
				if e.State == binding.Active && e.Prefix == delegated(n) {
					got = append(got, fmt.Sprintf("%d@%d", n, e.LastTransaction/1000))
				}
			}
		}
	}
	return fmt.Sprint(slices.Compact(got))
}

// TestReplacedAfterALoss has a server lose what it remembers, while a client has prefixes 1 and 2. What it tells of the client then ends only
// what the client does not have any more, in whatever order it is told.
func TestReplacedAfterALoss(t *testing.T) {
	for _, tc := range []struct {
		name string
		told []lease
		want string
	}{
		{"another prefix instead of both", []lease{{prefix: 3, second: 900}}, "[3@900]"},
		{"another prefix, then a renewal", []lease{{prefix: 3, second: 900}, {prefix: 2, second: 900}}, "[2@900 3@900]"},
		{"a renewal, then another prefix", []lease{{prefix: 2, second: 900}, {prefix: 3, second: 900}}, "[2@900 3@900]"},
		{"one moves to another link", []lease{{prefix: 1, second: 900, link: "2001:db8:5::1"}, {prefix: 2, second: 900, link: "2001:db8:5::1"}}, "[1@900 2@900]"},
		{"a lease from a restored backup", []lease{{prefix: 3, second: 100}}, "[1@500 2@500 3@100]"},
		{"a lease of the same transaction", []lease{{prefix: 3, second: 500}}, "[1@500 2@500 3@500]"},
		{"a copy of what was replaced", []lease{{prefix: 3, second: 900}, {prefix: 2, second: 500}}, "[3@900]"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newTold(t)
			a := Statement{Epoch: 1, Agent: "a", Memory: 10}
			s.BeginStatement(s.index, s.clock, "kea", a)
			s.tell(1, lease{prefix: 1, second: 500}, lease{prefix: 2, second: 500})
			s.EndStatement(s.index, s.clock, "kea", 1, 0)
			s.settle()
			a.Memory = 11
			s.list(a)
			s.tell(1, tc.told...)
			if got := s.holds(); got != tc.want {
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
		s := newTold(t)
		a := Statement{Epoch: 1, Agent: "a", Memory: 10}
		s.BeginStatement(s.index, s.clock, "kea", a)
		s.tell(1, lease{prefix: 1, second: 500, link: tc.first}, lease{prefix: 2, second: 500, link: tc.second})
		s.EndStatement(s.index, s.clock, "kea", 1, 0)
		s.settle()
		a.Memory = 11
		s.list(a)
		s.tell(1, lease{prefix: 3, second: 900, link: tc.now})
		if got := s.holds(); got != tc.want {
			t.Errorf("behind %q, %q and now %q: %s are there, want %s", tc.first, tc.second, tc.now, got, tc.want)
		}
	}
}

// TestAnotherLeaseOfAnUnknownIAID has a server lose a client's first prefix, and give it a second one. Feeds that do not know IAIDs state 0, so the
// second may be of another identity association, and the client may use both.
func TestAnotherLeaseOfAnUnknownIAID(t *testing.T) {
	for iaid, want := range []string{"[1@500 2@900]", "[2@900]"} {
		s := newTold(t)
		say := func(n, second int) {
			s.Apply(Batch{Index: s.index + 1, Clock: s.clock, Source: "kea", Epoch: 1, Changes: []binding.Change{{Event: binding.Upsert, Binding: binding.Binding{Kind: binding.PD,
				Prefix: delegated(n), DUID: []byte("client 1"), IAID: uint32(iaid), Valid: 7200, Stamp: uint32(second), LastTransaction: binding.Time(second) * 1000}}}})
		}
		s.BeginStatement(s.index, s.clock, "kea", Statement{Epoch: 1, Agent: "a", Memory: 10})
		say(1, 500)
		s.EndStatement(s.index, s.clock, "kea", 1, 0)
		s.list(Statement{Epoch: 1, Agent: "a", Memory: 11})
		if say(2, 900); s.holds() != want {
			t.Errorf("IAID %d: %s are there, want %s", iaid, s.holds(), want)
		}
	}
}

// TestOldCopyOfWhatWasReplaced has the partner of a pair list its copy of a lease, instead of which the client has another now. The old lease stays
// ended, even if the partner's statement has the number that the statement with the lease had. That depends on who made statements before.
func TestOldCopyOfWhatWasReplaced(t *testing.T) {
	const statements = 6
	for order := range 1 << statements {
		s := newTold(t)
		a, b := Statement{Epoch: 1, Agent: "a", Memory: 10}, Statement{Epoch: 2, Agent: "b", Memory: 20}
		state := func(st Statement, leases ...lease) {
			s.BeginStatement(s.index, s.clock, "kea", st)
			s.tell(st.Epoch, leases...)
			s.EndStatement(s.index, s.clock, "kea", st.Epoch, 0)
			s.settle()
		}
		old, now := lease{prefix: 1, second: 500}, lease{prefix: 3, second: 900}
		state(b, old)
		state(a, old)
		a.Memory = 11
		state(a)
		s.tell(1, now)
		for i := range statements {
			if order>>i&1 == 0 {
				state(a, now)
			} else {
				state(b, old)
			}
			if got := s.holds(); got != "[3@900]" {
				t.Fatalf("%s are there after statement %d of order %b, want the lease that the client has", got, i, order)
			}
		}
	}
}

// TestExpiredLeaseGetsMoreTime lets a lease expire. Then its server extends it, without a message from the client.
func TestExpiredLeaseGetsMoreTime(t *testing.T) {
	s := newTold(t)
	a := Statement{Epoch: 1, Agent: "a", Memory: 10}
	s.list(a)
	s.tell(1, lease{prefix: 1, second: 900, valid: 200})
	s.clock = 1_200_000
	if got := s.holds(); got != "[]" {
		t.Fatalf("%s are there, want none: it has expired", got)
	}
	if s.tell(1, lease{prefix: 1, second: 900, valid: 200}); s.holds() != "[]" {
		t.Error("the lease is there without more time")
	}
	if s.tell(1, lease{prefix: 1, second: 900, valid: 7200}); s.holds() != "[1@900]" {
		t.Error("the lease is away, although it has more time")
	}
}

// TestOldCopyOnAnotherLink has a server list a lease as it was before the client spoke to its partner, from another link or the same. The
// statement does not lack the lease, whatever else it proves.
func TestOldCopyOnAnotherLink(t *testing.T) {
	for name, before := range map[string]string{"the same link": "2001:db8:5::1", "another link": "2001:db8:6::1"} {
		t.Run(name, func(t *testing.T) {
			s := newTold(t)
			state := func(epoch uint64, leases ...lease) {
				s.BeginStatement(s.index, s.clock, "kea", Statement{Epoch: epoch})
				s.tell(epoch, leases...)
				s.EndStatement(s.index, s.clock, "kea", epoch, 0)
			}
			state(1, lease{prefix: 1, second: 500, link: "2001:db8:5::1"}, lease{prefix: 2, second: 600})
			state(2, lease{prefix: 1, second: 400, link: before}, lease{prefix: 2, second: 600})
			if got := s.holds(); got != "[1@500 2@600]" {
				t.Errorf("%s are there, want both", got)
			}
		})
	}
}
