package store

import (
	"bytes"
	"fmt"
	"maps"
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// fataler is a *testing.T or a *rapid.T.
type fataler interface {
	Helper()
	Fatalf(format string, args ...any)
}

// site is a store at the newest level, which several sources feed.
type site struct {
	*Store
	t   fataler
	now binding.Time
}

func newSite(t fataler) *site {
	s := &site{New(), t, 1_000_000}
	s.SetLevel(boundedLevel)
	s.settle()
	return s
}

// reporter is a session of an agent.
type reporter struct {
	source string
	Statement
}

var (
	north  = reporter{"north", Statement{Epoch: 1, Agent: "host1", Memory: 10}}
	north2 = reporter{"north", Statement{Epoch: 2, Agent: "host2", Memory: 20}}
	east   = reporter{"east", Statement{Epoch: 3, Agent: "host2", Memory: 20}}
	west   = reporter{"west", Statement{Epoch: 4, Agent: "host3", Memory: 30}}
)

// prefixOf is the lease of client n, from second 900.
func prefixOf(n int, changes ...func(*binding.Binding)) binding.Change {
	c := binding.Change{Event: binding.Upsert, Binding: binding.Binding{Kind: binding.PD, Prefix: delegated(n), DUID: fmt.Append(nil, "client ", n), IAID: 1,
		Valid: 7200, Stamp: 900, LastTransaction: 900_000}}
	for _, change := range changes {
		change(&c.Binding)
	}
	return c
}

func atSecond(second int) func(*binding.Binding) {
	return func(b *binding.Binding) { b.Stamp, b.LastTransaction = uint32(second), binding.Time(second)*1000 }
}

func endOf(c binding.Change, reason binding.State) binding.Change {
	c.Event, c.Reason = binding.End, reason
	return c
}

func (s *site) send(r reporter, changes ...binding.Change) {
	s.now++
	s.Apply(Batch{Index: uint64(s.now), Clock: s.now, Source: r.source, Epoch: r.Epoch, Changes: changes})
}

func (s *site) list(r reporter, changes ...binding.Change) {
	s.BeginStatement(s.index, s.now, r.source, r.Statement)
	s.send(r, changes...)
	s.EndStatement(s.index, s.now, r.source, r.Epoch, 0)
	s.settle()
}

func (s *site) forget(source string, what Forget) {
	s.Forget(s.index, s.now, source, what)
	s.settle()
}

func (s *site) settle() {
	for more := true; more; {
		_, more = s.Maintain(s.index, s.now, 3)
	}
}

// inForce returns the leases in force by the number of their client.
func (s *site) inForce() map[int]shownEntry {
	v := s.View()
	defer v.Release()
	out := map[int]shownEntry{}
	for _, c := range collect(v, v.Select(binding.Query{})) {
		for _, e := range c.Entries {
			var n int
			if _, err := fmt.Sscanf(c.DUID, "client %d", &n); err == nil && e.State == binding.Active {
				out[n] = e
			}
		}
	}
	return out
}

func (s *site) wantOwners(want map[int]string) {
	s.t.Helper()
	got := map[int]string{}
	for n, e := range s.inForce() {
		got[n] = e.Source
	}
	if !maps.Equal(got, want) {
		s.t.Fatalf("owners %v, want %v", got, want)
	}
}

// restart replaces the store by its restored snapshot, which must have the same counts and octets.
func (s *site) restart() {
	s.t.Helper()
	octets := func(x *Store) []byte {
		v := x.Snapshot()
		defer v.Release()
		var b bytes.Buffer
		if _, err := v.WriteTo(&b); err != nil {
			s.t.Fatalf("%v", err)
		}
		return b.Bytes()
	}
	saved := octets(s.Store)
	next, err := Restore(bytes.NewReader(saved))
	if err != nil {
		s.t.Fatalf("%v", err)
	}
	next.SetLevel(boundedLevel)
	for i, src := range s.sources {
		if *src.stated != *next.sources[i].stated {
			s.t.Fatalf("source %s counts %v by generation, restored %v", src.name, *src.stated, *next.sources[i].stated)
		}
	}
	if !bytes.Equal(saved, octets(next)) {
		s.t.Fatalf("a restored store writes another snapshot")
	}
	s.Store = next
}

func TestLeaseThatAnotherListsDoesNotEnd(t *testing.T) {
	one, two, three := prefixOf(1), prefixOf(2), prefixOf(3)
	forgot := north
	forgot.Memory++
	for name, tc := range map[string]struct {
		steps func(s *site)
		want  map[int]string
	}{
		"an agent has got a source of its own": {func(s *site) {
			s.list(north2, three)
			s.list(east, three)
			s.forget("north", Forget{Agent: "host2"})
		}, map[int]string{1: "north", 2: "north", 3: "east"}},
		"the whole source is forgotten": {func(s *site) { s.list(east, one); s.restart(); s.forget("north", Forget{}) }, map[int]string{1: "east"}},
		"what is missing is forgotten": {func(s *site) {
			s.list(east, one)
			s.list(forgot)
			s.forget("north", Forget{Missing: true})
		}, map[int]string{1: "east"}},
		"the owner's full statement lacks it": {func(s *site) { s.list(east, one); s.list(north) }, map[int]string{1: "east"}},
		"the other source had it first":       {func(s *site) { s.list(west, one); s.forget("west", Forget{}) }, map[int]string{1: "north", 2: "north"}},
		"it was renewed since":                {func(s *site) { s.list(east, one); s.send(north, prefixOf(1, atSecond(990))); s.list(north) }, map[int]string{1: "east"}},
		"one agent of a pair is forgotten":    {func(s *site) { s.list(north2, one, three); s.forget("north", Forget{Agent: "host2"}) }, map[int]string{1: "north", 2: "north"}},
		"a pair and another source": {func(s *site) {
			s.list(east, one)
			s.list(north2, one, two)
			s.forget("north", Forget{})
		}, map[int]string{1: "east"}},

		"the other may have lost it": {func(s *site) {
			s.list(east, one)
			s.list(reporter{"east", Statement{Epoch: 3, Agent: "host2", Memory: 21}})
			s.list(north)
		}, nil},
		"a pair has deleted it":        {func(s *site) { s.list(north2, one, two); s.list(north2, two) }, map[int]string{2: "north"}},
		"both sources are forgotten":   {func(s *site) { s.list(east, one); s.forget("east", Forget{}); s.forget("north", Forget{}) }, nil},
		"the other no longer lists it": {func(s *site) { s.list(east, one); s.list(east); s.forget("north", Forget{}) }, nil},
		"it has expired at the other": {func(s *site) {
			s.list(east, one)
			s.send(east, endOf(one, binding.Expired))
			s.forget("north", Forget{})
		}, nil},
		"the other's version has run out": {func(s *site) {
			s.list(east, prefixOf(1, atSecond(800), validFor(300)))
			s.now += 200_000
			s.list(north)
		}, nil},
		"the other has it for another IAID": {func(s *site) { s.list(east, prefixOf(1, atSecond(800), withIAID(2))); s.list(north) }, nil},
		"the client has released it":        {func(s *site) { s.list(east, one); s.send(north, endOf(one, binding.Released)) }, map[int]string{2: "north"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.list(north, one, two)
			tc.steps(s)
			s.wantOwners(tc.want)
			s.restart()
		})
	}
}

func validFor(seconds uint32) func(*binding.Binding) {
	return func(b *binding.Binding) { b.Valid = seconds }
}

func withIAID(iaid uint32) func(*binding.Binding) { return func(b *binding.Binding) { b.IAID = iaid } }

func named(link string) func(*binding.Binding) {
	return func(b *binding.Binding) { b.LinkName = []byte(link) }
}

func linkOf(label string, prefixes ...string) binding.Change {
	l := &binding.Link{Label: label, Names: []string{label}}
	for _, p := range prefixes {
		l.Prefixes = append(l.Prefixes, netip.MustParsePrefix(p))
	}
	return binding.Change{Event: binding.DefineLink, Link: l}
}

// TestPassedLeaseIsAsItsNewOwnerReportedIt: it stays on its link although the sources number their subnets differently, lasts no longer than the new
// owner knows, and leaves no end for subscribers.
func TestPassedLeaseIsAsItsNewOwnerReportedIt(t *testing.T) {
	s := newSite(t)
	s.list(north, linkOf("1", "2001:db8:1::/64"), prefixOf(1, named("1")))
	s.list(east, linkOf("1", "2001:db8:2::/64"), linkOf("7", "2001:db8:1::/64"), prefixOf(1, named("7"), atSecond(800)))
	s.forget("north", Forget{})
	v := s.View()
	defer v.Release()
	got := collect(v, v.Select(binding.Query{By: binding.ByLinkAddress, Links: v.SelectLinks(nil, netip.MustParseAddr("2001:db8:1::1"))}))
	if len(got) != 1 || len(got[0].Entries) != 1 || got[0].Entries[0].Source != "east" || got[0].Entries[0].Valid != 7101 || s.Passed("north") != (Passed{Sources: 1}) {
		t.Errorf("the link has %+v, and %+v have passed", got, s.Passed("north"))
	}
}

func TestPassedLeaseStaysInfinite(t *testing.T) {
	s := newSite(t)
	s.list(north, prefixOf(1, validFor(binding.Infinity)))
	s.list(east, prefixOf(1, validFor(binding.Infinity)))
	if s.forget("north", Forget{}); s.inForce()[1].Valid != binding.Infinity {
		t.Errorf("the lease is %+v", s.inForce()[1])
	}
}

func TestOwnerOfLeasesReportedAlikeIsNoChance(t *testing.T) {
	for _, off := range []binding.Time{-900, -1, 0, 1, 900} {
		for _, order := range [][2]reporter{{north, east}, {east, north}} {
			s := newSite(t)
			s.list(order[0], prefixOf(1))
			s.list(order[1], prefixOf(1, func(b *binding.Binding) { b.LastTransaction += off }))
			s.wantOwners(map[int]string{1: "north"})
		}
	}
}

// TestSecondReportersAgainstAModel: two sources report, renew and drop leases in any order. A lease is in force exactly while one of them has it.
func TestSecondReportersAgainstAModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newSite(t)
		has := map[string]map[int]int{"north": {}, "east": {}} // the second of the transaction, by client
		s.list(north)
		s.list(east)
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			r, n := rapid.SampledFrom([]reporter{north, east}).Draw(t, "source"), rapid.IntRange(0, 3).Draw(t, "client")
			lease := func(n int) binding.Change { return prefixOf(n, atSecond(has[r.source][n]), named(r.source)) }
			s.now += 10_000
			switch rapid.SampledFrom([]string{"renew", "copy", "drop", "forget", "restart"}).Draw(t, "what") {
			case "renew":
				has[r.source][n] = int(s.now / 1000)
				s.send(r, lease(n))
			case "copy":
				if at := max(has["north"][n], has["east"][n]); at > 0 {
					has[r.source][n] = at
					s.send(r, lease(n))
				}
			case "drop":
				delete(has[r.source], n)
				var all []binding.Change
				for n := range 4 {
					if has[r.source][n] > 0 {
						all = append(all, lease(n))
					}
				}
				s.list(r, all...)
			case "forget":
				clear(has[r.source])
				s.forget(r.source, Forget{})
			case "restart":
				s.restart()
			}
			live := s.inForce()
			for n := range 4 {
				if e, is := live[n]; is != (has["north"][n]+has["east"][n] > 0) || is && has[e.Source][n] == 0 {
					t.Fatalf("client %d: in force %v, of %q; the sources have %v", n, is, e.Source, has)
				}
			}
			errtest.Must(t, checkMemory(s.Store))
		}
	})
}
