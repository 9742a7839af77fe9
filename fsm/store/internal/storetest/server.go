package storetest

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// Numbers reads what Server.Settle returns.
func Numbers(text string) (out []int) {
	for word := range strings.FieldsSeq(strings.Trim(text, "[]")) {
		var n int
		if _, err := fmt.Sscan(word, &n); err == nil {
			out = append(out, n)
		}
	}
	return out
}

// Lease is a prefix that client 1 has, with the second of its last transaction, in the order in which its server tells.
type Lease struct {
	Prefix, Second int
	Link           string // a relay's link-address; empty: it came unrelayed
	Valid          uint32 // 0: 7200
}

// Server is a store that is told of the leases of one source by its agents.
type Server struct {
	*store.Store
	T     testing.TB
	Clock binding.Time
}

// NewServer returns a Server with an empty store.
func NewServer(t testing.TB) *Server {
	s := NewAtNewestLevel()
	return &Server{s, t, 1_000_000}
}

// Say states leases, each as its number and the second of its transaction behind the start.
func (s *Server) Say(epoch uint64, leases ...[2]int) {
	s.Clock++
	b := store.Batch{Index: uint64(s.Clock), Clock: s.Clock, Source: "kea", Epoch: epoch}
	for _, l := range leases {
		b.Changes = append(b.Changes, binding.Change{Event: binding.Upsert, Binding: binding.Binding{Kind: binding.PD, Prefix: Delegated(l[0]),
			DUID: fmt.Append(nil, "client ", l[0]), IAID: 1, Valid: 7200, Stamp: uint32(l[1]), LastTransaction: binding.Time(l[1]) * 1000}})
	}
	s.Apply(b)
}

// End tells that a lease was given back, at that second.
func (s *Server) End(epoch uint64, l [2]int) {
	s.Clock++
	s.Apply(store.Batch{Index: uint64(s.Clock), Clock: s.Clock, Source: "kea", Epoch: epoch, Changes: []binding.Change{{Event: binding.End, Reason: binding.Released,
		Binding: binding.Binding{Kind: binding.PD, Prefix: Delegated(l[0]), DUID: fmt.Append(nil, "client ", l[0]), IAID: 1, LastTransaction: binding.Time(l[1]) * 1000}}}})
}

// List makes a full statement, and is what is there when its sweep is over.
func (s *Server) List(st store.Statement, leases ...[2]int) string {
	s.T.Helper()
	s.State(st, leases...)
	return s.Settle()
}

// State makes a full statement, and leaves to Settle what follows from it.
func (s *Server) State(st store.Statement, leases ...[2]int) {
	s.T.Helper()
	s.BeginStatement(Context(s.Store).Index, s.Clock, "kea", st)
	s.Say(st.Epoch, leases...)
	if !s.EndStatement(Context(s.Store).Index, s.Clock, "kea", st.Epoch, store.StatementEnd{}) {
		s.T.Error("the statement was not under way")
	}
}

// Settle ticks until no work remains, and returns the numbers of the clients with a lease, such as "[1 2]".
func (s *Server) Settle() string {
	s.T.Helper()
	for more := true; more; {
		_, more = s.Maintain(Context(s.Store).Index, s.Clock, 3)
	}
	v := s.View()
	defer v.Release()
	var got []int
	var c binding.Client
	for cursor := v.Select(binding.Query{}); cursor.Next(&c); {
		for _, e := range c.Entries {
			if e.State == binding.Active {
				var n int
				if _, err := fmt.Sscanf(string(c.DUID), "client %d", &n); err != nil {
					s.T.Fatal(err)
				}
				got = append(got, n)
			}
		}
	}
	slices.Sort(got)
	return fmt.Sprint(got)
}

// ListAged makes a full statement of one lease of two hours, whose transaction was age ago, and always in the same second of its server's clock.
func (s *Server) ListAged(st store.Statement, age binding.Time) store.Counts {
	s.BeginStatement(Context(s.Store).Index, s.Clock, "kea", st)
	c := s.Apply(store.Batch{Index: Context(s.Store).Index + 1, Clock: s.Clock, Source: "kea", Epoch: st.Epoch, Changes: []binding.Change{{Event: binding.Upsert, Binding: binding.Binding{
		Kind: binding.PD, Prefix: Delegated(1), DUID: []byte("client 1"), IAID: 1, Valid: 7200, Stamp: 500, LastTransaction: s.Clock - age}}}})
	s.EndStatement(Context(s.Store).Index, s.Clock, "kea", st.Epoch, store.StatementEnd{})
	return c
}

// Transactions are the seconds of the clients' last transactions, by client.
func (s *Server) Transactions() (seconds []int) {
	v := s.View()
	defer v.Release()
	for _, n := range Numbers(s.Settle()) {
		var c binding.Client
		for cursor := v.Select(binding.Query{By: binding.ByAddress, Key: binding.Key{Prefix: Delegated(n), Delegated: true}}); cursor.Next(&c); {
			seconds = append(seconds, int(c.Entries[0].LastTransaction/1000))
		}
	}
	return seconds
}

// Defines states links of the source, each with a prefix of its own.
func (s *Server) Defines(epoch uint64, labels ...string) {
	s.Clock++
	b := store.Batch{Index: uint64(s.Clock), Clock: s.Clock, Source: "kea", Epoch: epoch}
	for i, label := range labels {
		prefix := netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, 5: byte(i)}), 48)
		b.Changes = append(b.Changes, binding.Change{Event: binding.DefineLink, Link: &binding.Link{Label: label, Prefixes: []netip.Prefix{prefix}}})
	}
	s.Apply(b)
}

// States makes a full statement of prefixes of client 1, each in a batch of its own.
func (s *Server) States(st store.Statement, leases ...Lease) {
	s.BeginStatement(Context(s.Store).Index, s.Clock, "kea", st)
	for _, l := range leases {
		s.Tell(st.Epoch, l)
	}
	s.EndStatement(Context(s.Store).Index, s.Clock, "kea", st.Epoch, store.StatementEnd{})
}

// Restart goes on with a store that is restored from a snapshot.
func (s *Server) Restart() {
	s.T.Helper()
	v := s.Snapshot()
	defer v.Release()
	var buf bytes.Buffer
	if _, err := v.WriteTo(&buf); err != nil {
		s.T.Fatal(err)
	}
	restored, err := store.Restore(&buf)
	errtest.Must(s.T, err)
	s.Store = restored
}

// Tell states prefixes of one identity association of client 1 in one batch.
func (s *Server) Tell(epoch uint64, leases ...Lease) {
	s.Clock++
	b := store.Batch{Index: uint64(s.Clock), Clock: s.Clock, Source: "kea", Epoch: epoch}
	for _, l := range leases {
		x := binding.Binding{Kind: binding.PD, Prefix: Delegated(l.Prefix), DUID: []byte("client 1"), IAID: 1, Valid: 7200, Stamp: uint32(l.Second),
			LastTransaction: binding.Time(l.Second) * 1000}
		if l.Valid > 0 {
			x.Valid = l.Valid
		}
		if l.Link != "" {
			x.Chain = binding.AppendChain(nil, netip.Addr{}, []binding.Level{{Link: netip.MustParseAddr(l.Link)}})
		}
		b.Changes = append(b.Changes, binding.Change{Event: binding.Upsert, Binding: x})
	}
	s.Apply(b)
}

// Holds is which of the first ten prefixes are in force, and since which second.
func (s *Server) Holds() string {
	s.T.Helper()
	s.Settle()
	v := s.View()
	defer v.Release()
	var got []string
	for n := range 10 {
		var c binding.Client
		for cursor := v.Select(binding.Query{By: binding.ByAddress, Key: binding.Key{Prefix: Delegated(n), Delegated: true}}); cursor.Next(&c); {
			for _, e := range c.Entries {
				if e.State == binding.Active && e.Prefix == Delegated(n) {
					got = append(got, fmt.Sprintf("%d@%d", n, e.LastTransaction/1000))
				}
			}
		}
	}
	return fmt.Sprint(slices.Compact(got))
}
