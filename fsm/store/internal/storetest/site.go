package storetest

import (
	"bytes"
	"fmt"
	"maps"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// fataler is a *testing.T or a *rapid.T.
type fataler interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Site is a test store that receives leases from several sources.
type Site struct {
	*store.Store
	t   fataler
	Now binding.Time
}

// NewSite returns an empty Site.
func NewSite(t fataler) *Site {
	s := &Site{store.New(), t, 1_000_000}
	s.Settle()
	return s
}

// Reporter is a session of an agent.
type Reporter struct {
	Source string
	store.Statement
}

// PrefixOf is the lease of client n, from second 900.
func PrefixOf(n int, changes ...func(*binding.Binding)) binding.Change {
	c := binding.Change{Event: binding.Upsert, Binding: binding.Binding{Kind: binding.PD, Prefix: Delegated(n), DUID: fmt.Append(nil, "client ", n), IAID: 1,
		Valid: 7200, Stamp: 900, LastTransaction: 900_000}}
	for _, change := range changes {
		change(&c.Binding)
	}
	return c
}

// Send applies changes as one log entry.
func (s *Site) Send(r Reporter, changes ...binding.Change) {
	s.Now++
	s.Apply(store.Batch{Index: uint64(s.Now), Clock: s.Now, Source: r.Source, Epoch: r.Epoch, Changes: changes})
}

// List makes a resync, and settles it.
func (s *Site) List(r Reporter, changes ...binding.Change) {
	s.BeginStatement(Context(s.Store).Index, s.Now, r.Source, r.Statement)
	s.Send(r, changes...)
	s.EndStatement(Context(s.Store).Index, s.Now, r.Source, r.Epoch, store.StatementEnd{})
	s.Settle()
}

// ForgetAndSettle applies an operator's Forget, and the ticks that follow.
func (s *Site) ForgetAndSettle(source string, what store.Forget) {
	s.Forget(Context(s.Store).Index, s.Now, source, what)
	s.Settle()
}

// Settle ticks until no work remains.
func (s *Site) Settle() {
	for more := true; more; {
		_, more = s.Maintain(Context(s.Store).Index, s.Now, 3)
	}
}

// InForce returns the leases in force by the number of their client.
func (s *Site) InForce() map[int]ShownEntry {
	v := s.View()
	defer v.Release()
	out := map[int]ShownEntry{}
	for _, c := range Collect(v, v.Select(binding.Query{})) {
		for _, e := range c.Entries {
			var n int
			if _, err := fmt.Sscanf(c.DUID, "client %d", &n); err == nil && e.State == binding.Active {
				out[n] = e
			}
		}
	}
	return out
}

// WantOwners checks which source owns the lease of each client.
func (s *Site) WantOwners(want map[int]string) {
	s.t.Helper()
	got := map[int]string{}
	for n, e := range s.InForce() {
		got[n] = e.Source
	}
	if !maps.Equal(got, want) {
		s.t.Fatalf("owners %v, want %v", got, want)
	}
}

// Restart replaces the store by its restored snapshot, which must have the same counts and octets.
func (s *Site) Restart() {
	s.t.Helper()
	octets := func(x *store.Store) []byte {
		v := x.Snapshot()
		defer v.Release()
		var b bytes.Buffer
		if _, err := v.WriteTo(&b); err != nil {
			s.t.Fatalf("%v", err)
		}
		return b.Bytes()
	}
	saved := octets(s.Store)
	next, err := store.Restore(bytes.NewReader(saved))
	if err != nil {
		s.t.Fatalf("%v", err)
	}
	for i, src := range Sources(s.Store).All {
		if *src.LeasesByGeneration != *Sources(next).All[i].LeasesByGeneration {
			s.t.Fatalf("source %s counts %v by generation, restored %v", src.Name, *src.LeasesByGeneration, *Sources(next).All[i].LeasesByGeneration)
		}
	}
	if !bytes.Equal(saved, octets(next)) {
		s.t.Fatalf("a restored store writes another snapshot")
	}
	s.Store = next
}

// Selected counts the leases in force that a query by the link-address gets.
func (s *Site) Selected(linkAddress string) (n int) {
	v := s.View()
	defer v.Release()
	var c binding.Client
	for cursor := v.Select(binding.Query{By: binding.ByLinkAddress, Links: v.SelectLinks(nil, netip.MustParseAddr(linkAddress))}); cursor.Next(&c); {
		for _, e := range c.Entries {
			if e.State == binding.Active {
				n++
			}
		}
	}
	return n
}
