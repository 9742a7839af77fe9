package rules_test

import (
	"maps"
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

// version is a lease of prefix 1. second is its stamp, counted from the start of the test.
type version struct{ client, port, second int }

// pairOfServers is a store whose source has two agents.
type pairOfServers struct {
	*storetest.Driver
	start binding.Time
	valid uint32             // of all leases
	runs  [2]store.Statement // of each agent
}

var servers = [2]store.Statement{ownServer.Statement, partnerServer.Statement}

func newPairOfServers() pairOfServers {
	s := newOneLease(0).Driver
	for _, st := range servers {
		s.State6("x", st)
	}
	s.LookAfter(1000, "a", "b")
	return pairOfServers{s, s.Now, 7 * 86400, servers}
}

// report returns what an agent sends for v, if its clock is ahead of the granting server's by some seconds.
func (s pairOfServers) report(v version, ahead int) binding.Change {
	c := storetest.Grant6(1, s.start+binding.Time(v.second)*1000)
	b := &c.Binding
	b.DUID, b.Valid, b.LastTransaction = []byte{0, 3, byte(v.client)}, s.valid, min(b.LastTransaction-binding.Time(ahead)*1000, s.Now)
	b.Chain = binding.AppendChain(nil, netip.Addr{}, []binding.Level{{Link: netip.MustParseAddr("2001:db8::1"), Peer: netip.AddrFrom16([16]byte{0xfe, 0x80, 15: byte(v.port)})}})
	return c
}

func (s pairOfServers) send(server int, c binding.Change) { s.Send("x", s.runs[server].Epoch, c) }

// stored returns the lease of prefix 1, and whether it has the client and the port of v.
func (s pairOfServers) stored(v version) (e binding.Entry, is bool) {
	view, want := s.View(), s.report(v, 0).Binding
	defer view.Release()
	var c binding.Client
	for cursor := view.Select(binding.Query{}); cursor.Next(&c); {
		for _, e := range c.Entries {
			if e.State == binding.Active && string(c.DUID) == string(want.DUID) && string(e.Chain) == string(want.Chain) {
				return e, true
			}
		}
	}
	return e, false
}

func TestClusterHasWhatAllServersHave(t *testing.T) {
	offsets := rapid.SampledFrom([]int{0, 0, 1, -1, 25, -25, 600, -600, 86400, -86400})
	versions := rapid.Custom(func(t *rapid.T) version {
		return version{rapid.IntRange(1, 2).Draw(t, "client"), rapid.IntRange(1, 2).Draw(t, "port"), offsets.Draw(t, "stamp")}
	})
	rapid.Check(t, func(t *rapid.T) {
		s := newPairOfServers()
		s.valid = rapid.SampledFrom([]uint32{s.valid, binding.Infinity}).Draw(t, "lifetime")
		var has [2]version
		wasStored, mayBeLoss := map[version]bool{}, map[version]bool{} // see TestServersThatGoBackToAReplacedLease
		for step := range uint64(40) {
			s.Now += binding.Time(rapid.SampledFrom([]int{0, 300, 5000}).Draw(t, "wait"))
			i := rapid.IntRange(0, 1).Draw(t, "server")
			v := rapid.OneOf(versions, rapid.Just(has[1-i])).Draw(t, "version")
			restart := rapid.SampledFrom([]string{"", "", "agent", "server"}).Draw(t, "restart")
			if run := storetest.Run(servers[i].Agent, 10+step); restart == "server" {
				s.runs[i] = run
			} else if restart == "agent" {
				s.runs[i].Epoch = run.Epoch
			}
			if restart != "" {
				maps.Copy(mayBeLoss, wasStored)
			}
			switch c := s.report(v, offsets.Draw(t, "clock")); {
			case v == (version{}) && restart != "":
				s.State6("x", s.runs[i])
			case v == (version{}):
				s.send(i, s.EndOf(s.report(has[i], 0), rapid.SampledFrom([]binding.State{binding.Deleted, binding.Released}).Draw(t, "end")))
			case restart != "" || rapid.Bool().Draw(t, "in a resync"):
				s.State6("x", s.runs[i], c)
			default:
				s.send(i, c)
			}
			s.Looked("x", servers[i].Agent, proof.Updated)
			e, is := s.stored(v)
			if has[i] = v; has[0] == has[1] && v != (version{}) && !is && !mayBeLoss[v] {
				t.Fatalf("both servers have %+v, but the store has not: %+v", v, e)
			}
			if is {
				wasStored[v] = true
			}
		}
	})
}

func TestWhichVersionStaysWhileServersDisagree(t *testing.T) {
	type report struct {
		server int
		version
		ahead  int // seconds
		listed bool
	}
	old, moved, other := version{1, 1, -60}, version{1, 2, -5}, version{2, 1, -5}
	sameSecond, wrongClock := version{1, 2, -60}, version{1, 2, -600}
	for name, tc := range map[string]struct {
		reports []report
		want    version
	}{
		"an old port, by a clock that is behind":     {[]report{{0, moved, 0, false}, {1, old, -600, true}}, moved},
		"an old client, by a clock that is behind":   {[]report{{0, other, 0, false}, {1, old, -600, true}}, other},
		"a late update at the last reporter":         {[]report{{0, moved, 0, false}, {1, moved, 0, false}, {1, old, 0, false}}, moved},
		"a resync after a late update":               {[]report{{0, moved, 0, false}, {0, old, 0, false}, {1, moved, 0, true}}, moved},
		"a move in the second of a renewal":          {[]report{{1, old, 0, false}, {0, old, 0, false}, {0, sameSecond, 0, false}}, sameSecond},
		"a held copy of that renewal":                {[]report{{0, old, 0, false}, {0, sameSecond, 0, false}, {1, old, 0, false}}, sameSecond},
		"an old lease after a move by a wrong clock": {[]report{{0, wrongClock, -600, false}, {1, old, 0, true}}, wrongClock},
		"a move at a server whose clock is behind":   {[]report{{0, old, 0, false}, {1, wrongClock, -600, false}}, wrongClock},
	} {
		t.Run(name, func(t *testing.T) {
			s := newPairOfServers()
			for _, r := range tc.reports {
				if c := s.report(r.version, r.ahead); r.listed {
					s.State6("x", servers[r.server], c)
				} else {
					s.send(r.server, c)
				}
			}
			if _, is := s.stored(tc.want); !is {
				t.Errorf("the store lacks %+v", tc.want)
			}
		})
	}
}

func TestLaterExpiryOfTwoCopiesCounts(t *testing.T) {
	for _, ahead := range [][2]int{{25, 0}, {0, 25}} {
		s, v := newPairOfServers(), version{1, 1, 0}
		s.send(0, s.report(v, ahead[0]))
		s.send(1, s.report(v, ahead[1]))
		if e, _ := s.stored(v); e.LastTransaction != s.start {
			t.Errorf("with clocks that are %v s ahead, the lease ends %v early", ahead, s.start.Sub(e.LastTransaction))
		}
	}
}

func TestLateUpdateDoesNotShortenALease(t *testing.T) {
	for longer := range uint32(2) {
		s, renewed := newPairOfServers(), version{1, 1, 0}
		s.send(0, s.report(renewed, 0))
		late := s.report(version{1, 1, -60}, 0)
		late.Binding.Valid += longer
		s.send(0, late)
		if e, _ := s.stored(renewed); e.LastTransaction != s.start-binding.Time(longer)*1000 {
			t.Errorf("with a lifetime that is %d s longer, the last transaction is %v earlier", longer, s.start.Sub(e.LastTransaction))
		}
	}
}

func TestDeletionLeavesThePartnersVersion(t *testing.T) {
	s, moved, old := newPairOfServers(), version{1, 2, 0}, version{1, 1, -60}
	s.send(0, s.report(moved, 0))
	s.send(1, s.report(moved, 0))
	s.send(1, s.EndOf(s.report(moved, 0), binding.Deleted))
	s.send(1, s.report(old, 0))
	if _, is := s.stored(moved); !is {
		t.Error("an older version has replaced the one that the partner has")
	}
}

func TestEndBlocksNoLeaseThatBothServersHave(t *testing.T) {
	s, ended, older := newPairOfServers(), version{1, 1, 0}, version{2, 1, -60}
	s.send(0, s.report(ended, 0))
	s.send(1, s.report(older, 0))
	s.send(0, s.EndOf(s.report(ended, 0), binding.Released))
	s.State6("x", storetest.Run("a", 9), s.report(older, 0))
	if _, is := s.stored(older); !is {
		t.Error("the store lacks the lease")
	}
}

func TestServerInMaintenanceHoldsNoVersion(t *testing.T) {
	s, ahead, moved := newPairOfServers(), version{1, 1, 600}, version{1, 2, 0}
	s.send(0, s.report(ahead, 0))
	s.send(1, s.report(ahead, 0))
	s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Agent: "b", Maintenance: true})
	s.send(0, s.report(moved, 5))
	if _, is := s.stored(moved); !is {
		t.Error("the move at the only server that counts is ignored")
	}
}

func TestPartnersOldLeaseDoesNotReplaceALostOne(t *testing.T) {
	s, lost, old := newPairOfServers(), version{1, 1, 0}, version{2, 1, -60}
	s.send(0, s.report(lost, 0))
	s.State6("x", storetest.Run("a", 9))
	s.State6("x", storetest.Run("b", 10), s.report(old, 0))
	if _, is := s.stored(lost); !is {
		t.Error("the store lacks the lease that its client still uses")
	}
}

// TestServersThatGoBackToAReplacedLease: b has replaced a's lease, loses its data, and gets that lease from a. With right clocks, the cluster
// alone knows the last client. A stamp from the future proves nothing.
func TestServersThatGoBackToAReplacedLease(t *testing.T) {
	first := version{1, 1, -60}
	for second, want := range map[version]version{{2, 1, 0}: {2, 1, 0}, {1, 2, 0}: {1, 2, 0}, {2, 1, 600}: first} {
		s := newPairOfServers()
		s.send(0, s.report(first, 0))
		s.send(1, s.report(second, 0))
		s.State6("x", storetest.Run("b", 9), s.report(first, 0))
		if _, is := s.stored(want); !is {
			t.Errorf("after %+v the store lacks %+v", second, want)
		}
	}
}
