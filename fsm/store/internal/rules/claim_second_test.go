package rules_test

import (
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

var (
	north  = storetest.Reporter{Source: "north", Epoch: 1, Agent: "host1", Memory: 10}
	north2 = storetest.Reporter{Source: "north", Epoch: 2, Agent: "host2", Memory: 20}
	east   = storetest.Reporter{Source: "east", Epoch: 3, Agent: "host2", Memory: 20}
	west   = storetest.Reporter{Source: "west", Epoch: 4, Agent: "host3", Memory: 30}
)

func atSecond(second int) func(*binding.Binding) {
	return func(b *binding.Binding) { b.Stamp, b.LastTransaction = uint32(second), binding.Time(second)*1000 }
}

func endOf(c binding.Change, reason binding.State) binding.Change {
	c.Event, c.Reason = binding.End, reason
	return c
}

func TestLeaseThatAnotherListsDoesNotEnd(t *testing.T) {
	one, two, three := storetest.PrefixOf(1), storetest.PrefixOf(2), storetest.PrefixOf(3)
	forgot := north
	forgot.Memory++
	for name, tc := range map[string]struct {
		steps func(s *storetest.Site)
		want  map[int]string
	}{
		"an agent has got a source of its own": {func(s *storetest.Site) {
			s.List(north2, three)
			s.List(east, three)
			s.ForgetAndSettle("north", store.Forget{Agent: "host2"})
		}, map[int]string{1: "north", 2: "north", 3: "east"}},
		"the whole source is forgotten": {func(s *storetest.Site) { s.List(east, one); s.Restart(); s.ForgetAndSettle("north", store.Forget{}) }, map[int]string{1: "east"}},
		"what is missing is forgotten": {func(s *storetest.Site) {
			s.List(east, one)
			s.List(forgot)
			s.ForgetAndSettle("north", store.Forget{Missing: true})
		}, map[int]string{1: "east"}},
		"the owner's full statement lacks it": {func(s *storetest.Site) { s.List(east, one); s.List(north) }, map[int]string{1: "east"}},
		"the other source had it first":       {func(s *storetest.Site) { s.List(west, one); s.ForgetAndSettle("west", store.Forget{}) }, map[int]string{1: "north", 2: "north"}},
		"it was renewed since": {func(s *storetest.Site) {
			s.List(east, one)
			s.Send(north, storetest.PrefixOf(1, atSecond(990)))
			s.List(north)
		}, map[int]string{1: "east"}},
		"one agent of a pair is forgotten": {func(s *storetest.Site) {
			s.List(north2, one, three)
			s.ForgetAndSettle("north", store.Forget{Agent: "host2"})
		}, map[int]string{1: "north", 2: "north"}},
		"a pair and another source": {func(s *storetest.Site) {
			s.List(east, one)
			s.List(north2, one, two)
			s.ForgetAndSettle("north", store.Forget{})
		}, map[int]string{1: "east"}},

		"the other may have lost it": {func(s *storetest.Site) {
			s.List(east, one)
			s.List(storetest.Reporter{Source: "east", Epoch: 3, Agent: "host2", Memory: 21})
			s.List(north)
		}, nil},
		"a pair has deleted it": {func(s *storetest.Site) { s.List(north2, one, two); s.List(north2, two) }, map[int]string{2: "north"}},
		"both sources are forgotten": {func(s *storetest.Site) {
			s.List(east, one)
			s.ForgetAndSettle("east", store.Forget{})
			s.ForgetAndSettle("north", store.Forget{})
		}, nil},
		"the other no longer lists it": {func(s *storetest.Site) { s.List(east, one); s.List(east); s.ForgetAndSettle("north", store.Forget{}) }, nil},
		"it has expired at the other": {func(s *storetest.Site) {
			s.List(east, one)
			s.Send(east, endOf(one, binding.Expired))
			s.ForgetAndSettle("north", store.Forget{})
		}, nil},
		"the other's version has run out": {func(s *storetest.Site) {
			s.List(east, storetest.PrefixOf(1, atSecond(800), validFor(300)))
			s.Now += 200_000
			s.List(north)
		}, nil},
		"the other has it for another IAID": {func(s *storetest.Site) {
			s.List(east, storetest.PrefixOf(1, atSecond(800), withIAID(2)))
			s.List(north)
		}, nil},
		"the client has released it": {func(s *storetest.Site) { s.List(east, one); s.Send(north, endOf(one, binding.Released)) }, map[int]string{2: "north"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := storetest.NewSite(t)
			s.List(north, one, two)
			tc.steps(s)
			s.WantOwners(tc.want)
			s.Restart()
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
	s := storetest.NewSite(t)
	s.List(north, linkOf("1", "2001:db8:1::/64"), storetest.PrefixOf(1, named("1")))
	s.List(east, linkOf("1", "2001:db8:2::/64"), linkOf("7", "2001:db8:1::/64"), storetest.PrefixOf(1, named("7"), atSecond(800)))
	s.ForgetAndSettle("north", store.Forget{})
	v := s.View()
	defer v.Release()
	got := storetest.Collect(v, v.Select(binding.Query{By: binding.ByLinkAddress, Links: v.SelectLinks(nil, netip.MustParseAddr("2001:db8:1::1"))}))
	if len(got) != 1 || len(got[0].Entries) != 1 || got[0].Entries[0].Source != "east" || got[0].Entries[0].Valid != 7101 || s.Passed("north") != (store.Passed{Sources: 1}) {
		t.Errorf("the link has %+v, and %+v have passed", got, s.Passed("north"))
	}
}

func TestPassedLeaseStaysInfinite(t *testing.T) {
	s := storetest.NewSite(t)
	s.List(north, storetest.PrefixOf(1, validFor(binding.Infinity)))
	s.List(east, storetest.PrefixOf(1, validFor(binding.Infinity)))
	if s.ForgetAndSettle("north", store.Forget{}); s.InForce()[1].Valid != binding.Infinity {
		t.Errorf("the lease is %+v", s.InForce()[1])
	}
}

func TestOwnerOfLeasesReportedAlikeIsNoChance(t *testing.T) {
	for _, off := range []binding.Time{-900, -1, 0, 1, 900} {
		for _, order := range [][2]storetest.Reporter{{north, east}, {east, north}} {
			s := storetest.NewSite(t)
			s.List(order[0], storetest.PrefixOf(1))
			s.List(order[1], storetest.PrefixOf(1, func(b *binding.Binding) { b.LastTransaction += off }))
			s.WantOwners(map[int]string{1: "north"})
		}
	}
}

// TestSecondReportersAgainstAModel: two sources report, renew and drop leases in any order. A lease is in force exactly while one of them has it.
func TestSecondReportersAgainstAModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := storetest.NewSite(t)
		has := map[string]map[int]int{"north": {}, "east": {}} // the second of the transaction, by client
		s.List(north)
		s.List(east)
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			r, n := rapid.SampledFrom([]storetest.Reporter{north, east}).Draw(t, "source"), rapid.IntRange(0, 3).Draw(t, "client")
			lease := func(n int) binding.Change { return storetest.PrefixOf(n, atSecond(has[r.Source][n]), named(r.Source)) }
			s.Now += 10_000
			switch rapid.SampledFrom([]string{"renew", "copy", "drop", "forget", "restart"}).Draw(t, "what") {
			case "renew":
				has[r.Source][n] = int(s.Now / 1000)
				s.Send(r, lease(n))
			case "copy":
				if at := max(has["north"][n], has["east"][n]); at > 0 {
					has[r.Source][n] = at
					s.Send(r, lease(n))
				}
			case "drop":
				delete(has[r.Source], n)
				var all []binding.Change
				for n := range 4 {
					if has[r.Source][n] > 0 {
						all = append(all, lease(n))
					}
				}
				s.List(r, all...)
			case "forget":
				clear(has[r.Source])
				s.ForgetAndSettle(r.Source, store.Forget{})
			case "restart":
				s.Restart()
			}
			live := s.InForce()
			for n := range 4 {
				if e, is := live[n]; is != (has["north"][n]+has["east"][n] > 0) || is && has[e.Source][n] == 0 {
					t.Fatalf("client %d: in force %v, of %q; the sources have %v", n, is, e.Source, has)
				}
			}
			errtest.Must(t, storetest.CheckMemory(s.Store))
		}
	})
}
