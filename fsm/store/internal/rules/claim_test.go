package rules_test

import (
	"bytes"
	"fmt"
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

func TestOnlyTheSameDatabaseProvesForAnotherServer(t *testing.T) {
	s, _, _ := storetest.NewPair(storetest.PairPool())
	s.WantFree(t, "both look", true, proof.Updated, "a", "b")
	s.WantFree(t, "one looks", false, proof.Updated, "b")
	s.Complete(storetest.Context(s.Store).Index+1, s.Now, []proof.Record{{Source: 1, Agent: "a", Complete: s.Now, Partner: proof.Shared, Database: 7}})
	s.Restart(t)
	for database, want := range map[uint64]string{7: "F u", 8: "? ?"} {
		if got := s.Judged(storetest.Looks{"x": {{Agent: "b", Fresh: true, Partner: proof.Shared, Database: database}}}, storetest.PairAddress); got != want {
			t.Errorf("a reads database 7, and b looks into %d: %q, want %q", database, got, want)
		}
	}
}

func TestALeaseEndsWhenItsLastServerDeletesIt(t *testing.T) {
	now := storetest.NewDriver().Now
	for _, lease := range []binding.Change{storetest.Host4(storetest.PairAddress, 1, now), storetest.Grant6(1, now)} {
		for _, order := range []string{"abcd", "dcba", "bdac", "cadb"} {
			for _, sweeps := range []bool{false, true} {
				s, a, b := storetest.NewPair(lease)
				agents, sources := []store.Statement{a, b, storetest.Run("c", 3), storetest.Run("d", 4)}, []string{"x", "x", "x", "y"}
				s.State6("x", agents[2], lease)
				s.State6("y", agents[3], lease)
				for _, name := range order {
					s.WantLeases(t, fmt.Sprintf("%v, order %s, sweeps %v, before %c", lease.Binding.Prefix, order, sweeps, name), 1)
					if i := name - 'a'; sweeps {
						s.State6(sources[i], agents[i])
					} else {
						s.Send(sources[i], agents[i].Epoch, s.EndOf(lease, binding.Deleted))
					}
				}
				s.WantLeases(t, order, 0)
			}
		}
	}
}

func TestAReleaseEndsALeaseAtOnceAndFreesItAtTheLastServer(t *testing.T) {
	lease := storetest.Host4(storetest.PairAddress, 1, storetest.NewDriver().Now)
	s, a, b := storetest.NewPair(storetest.PairPool(), lease)
	s.Send("x", a.Epoch, s.EndOf(lease, binding.Released))
	s.WantLeases(t, "released at a", 0)
	s.WantFree(t, "released at a", false, proof.Updated, "a", "b")
	early := len(s.Status("x").Agents[1].Stale)
	if s.LookAfter(source.OnTheWay, "a", "b"); early != 0 || len(s.Status("x").Agents[1].Stale) != 1 {
		t.Errorf("b has %d stale leases at once, and later %+v", early, s.Status("x"))
	}
	s.Send("x", b.Epoch, s.EndOf(lease, binding.Deleted))
	s.WantFree(t, "deleted at b", true, proof.Updated, "a", "b")
}

func TestADeletionWhileThePartnersAgentIsAway(t *testing.T) {
	for _, partnerHasIt := range []bool{true, false} {
		s, a, _ := storetest.NewPair()
		s.LookAfter(10_000, "a")
		lease := storetest.Grant6(1, s.Now)
		s.Send("x", a.Epoch, lease, s.EndOf(lease, binding.Deleted))
		s.WantLeases(t, "b may have the prefix", 1)
		if partnerHasIt {
			s.State6("x", storetest.Run("b", 3), lease)
			s.WantLeases(t, "b has it", 1)
		} else {
			s.State6("x", storetest.Run("b", 3))
			s.LookAfter(1000, "a", "b")
			s.WantLeases(t, "b does not have it", 0)
		}
	}
	s, a, _ := storetest.NewPair(storetest.PairPool())
	lease := storetest.Host4(storetest.PairAddress, 1, s.Now-60_000)
	s.Send("x", a.Epoch, lease, s.EndOf(lease, binding.Deleted))
	s.State("x", storetest.Run("b", 3), storetest.PairPool(), lease)
	s.WantLeases(t, "b has the address", 1)
}

func TestADeletionLeavesAnOverduePrefixThatThePartnerMayHaveRenewed(t *testing.T) {
	now := storetest.NewDriver().Now
	s, a, _ := storetest.NewPair(storetest.Grant6(1, now), storetest.Grant6(2, now))
	s.LookAfter(25_000)
	s.Send("x", a.Epoch, s.EndOf(storetest.Grant6(1, now+10_000), binding.Deleted), s.EndOf(storetest.Grant6(2, now), binding.Deleted))
	s.WantLeases(t, "a has deleted both", 2)
	s.LookAfter(1000, "a")
	s.WantLeases(t, "the line may have been cut while both agents were away", 2)
	s.LookAfter(1000, "a", "b")
	s.WantLeases(t, "b has renewed neither", 0)
}

func TestAgentsThatAreAwayInTurnsEndNoPrefix(t *testing.T) {
	s, _, _ := storetest.NewPair(storetest.Grant6(1, storetest.NewDriver().Now))
	s.SetLevel(level.Max)
	s.LookAlone(60, proof.Apart, "a")
	s.LookAfter(60_000)
	s.LookAlone(5, proof.Apart, "b")
	s.WantLeases(t, "the client may have renewed at b, and then at a", 1)
	s.LookAlone(2, proof.Apart, "a", "b")
	s.WantLeases(t, "neither has it", 0)
}

func TestADismissedServersPrefixWaitsForThePartnersNextLook(t *testing.T) {
	for name, what := range map[string]store.Forget{"maintenance": {Agent: "b", Maintenance: true}, "retire": {Agent: "b", Keep: true}} {
		s, _, _ := storetest.NewPair(storetest.Grant6(1, storetest.NewDriver().Now))
		s.SetLevel(level.Max)
		s.LookAlone(60, proof.Apart, "a")
		s.LookAfter(30_000)
		s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", what)
		s.LookAfter(5000)
		s.WantLeases(t, name+": the client may have gone on at a", 1)
		s.LookAlone(2, proof.Apart, "a")
		s.WantLeases(t, name+": a does not have it", 0)
	}
}

func TestADeletedPrefixWaitsForThePartnersNextLook(t *testing.T) {
	for then, want := range map[string]uint64{"finds nothing": 0, "reports it": 1, "reports an older one": 1, "goes away": 1} {
		s, a, b := storetest.NewPair()
		s.Now += 100
		lease := storetest.Grant6(1, s.Now)
		s.Send("x", a.Epoch, lease, s.EndOf(lease, binding.Deleted))
		s.LookAfter(100, "a")
		s.WantLeases(t, "b has not looked yet", 1)
		switch then {
		case "reports it":
			s.Send("x", b.Epoch, lease)
		case "reports an older one":
			s.Send("x", b.Epoch, storetest.Grant6(1, s.Now-5000))
		case "goes away":
			s.LookAfter(3000, "a")
			s.WantLeases(t, then, want)
			continue
		}
		s.LookAfter(800, "a", "b")
		s.WantLeases(t, then, want)
	}
}

func TestAPrefixThatTheHubDeletesWaitsForTheAbsentBranch(t *testing.T) {
	s, hub, _ := storetest.NewPair()
	s.State6("x", storetest.Run("c", 3))
	s.LookAfter(60_000, "a", "c")
	lease := storetest.Grant6(1, s.Now)
	lease.Binding.Valid = 900
	s.Now += 5000 // an election
	s.Send("x", hub.Epoch, lease, s.EndOf(lease, binding.Deleted))
	s.LookAfter(60_000, "a", "c")
	s.WantLeases(t, "b has not looked", 1)
}

func TestManyCopiesOfReleasedLeasesLeaveDoubtAboutClients(t *testing.T) {
	s, a, b := storetest.NewPair(storetest.PairPool())
	for n := range rules.MostRead + 10 {
		lease := storetest.Host4(netip.AddrFrom4([4]byte{192, 0, byte(10 + n>>8), byte(n)}).String(), byte(n), s.Now)
		slow, fast := b, a
		if n == rules.MostRead {
			slow, fast = a, b
		}
		s.Send("x", slow.Epoch, lease)
		s.Send("x", fast.Epoch, lease, s.EndOf(lease, binding.Released))
	}
	looks := storetest.Looks{"x": {storetest.Fresh("a", proof.Updated), storetest.Fresh("b", proof.Updated)}}
	if got := s.Judged(looks, "192.0.10.2", storetest.PairAddress); got != "?F ?" {
		t.Errorf("before the resync: %q", got)
	}
	s.State("x", b, storetest.PairPool())
	if got := s.Judged(looks, "192.0.10.2", storetest.PairAddress); got != "FF u" {
		t.Errorf("after it: %q", got)
	}
}

// modelServer is a DHCP server with one address, and its agent.
type modelServer struct {
	source string
	run    store.Statement
	lease  *binding.Change
	unread []binding.Change
	down   bool
}

// Servers store and delete any version of a lease in any order, as late updates and operators make them do. The address is never free while
// a server that counts has a lease, and is free when all have run out.
func TestNoAddressIsFreeWhileAServerHasIt(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, a, b := storetest.NewPair(storetest.PairPool())
		twin, _, _ := storetest.NewPair(storetest.PairPool()) // is restored again and again
		both := func(f func(s *storetest.Driver)) { twin.Now = s.Now; f(s); f(twin) }
		formatLevel := rapid.SampledFrom([]uint32{level.Max, level.Floor}).Draw(t, "level")
		both(func(s *storetest.Driver) { s.SetLevel(formatLevel) })
		servers, runs := []*modelServer{{source: "x", run: a}, {source: "x", run: b}}, uint64(3)
		if source := rapid.SampledFrom([]string{"", "x", "y"}).Draw(t, "third"); source != "" {
			servers = append(servers, &modelServer{source: source, run: storetest.Run("c", runs)})
			both(func(s *storetest.Driver) { s.State(source, storetest.Run("c", runs), storetest.PairPool()) })
		}
		up := func(t *rapid.T) *modelServer {
			m := servers[rapid.IntRange(0, len(servers)-1).Draw(t, "server")]
			if m.down {
				t.Skip()
			}
			return m
		}
		has := func(m *modelServer) bool { return m.lease != nil && m.lease.Binding.LastTransaction+1000_000 > s.Now }
		read := func(m *modelServer) {
			both(func(s *storetest.Driver) { s.Send(m.source, m.run.Epoch, m.unread...) })
			m.unread = nil
		}
		resync := func(m *modelServer) {
			if m.unread, m.down = []binding.Change{storetest.PairPool()}, false; has(m) {
				m.unread = append(m.unread, *m.lease)
			}
			s.Now++
			both(func(s *storetest.Driver) { s.State(m.source, m.run, m.unread...) })
			m.unread = nil
		}
		isFree := func() bool {
			l := storetest.Looks{}
			for _, m := range servers {
				if !m.down {
					read(m)
					both(func(s *storetest.Driver) {
						s.Looked(m.source, m.run.Agent, proof.None)
						s.Settle()
						storetest.Sources(s.Store).ByName[m.source].Trust.LostUntil = 0
					}) // signs of loss are best effort
					l[m.source] = append(l[m.source], storetest.Fresh(m.run.Agent, proof.None))
				}
			}
			key := record.AddressOf(binding.Key{Prefix: netip.MustParsePrefix(storetest.PairAddress + "/32")})
			k, ok := storetest.Table(s.Store).FindAddress(&key)
			return (!ok || k.Entry.Ended() || k.Entry.Expiry() <= s.Now) && s.Judged(l, storetest.PairAddress)[0] == 'F'
		}
		var granted []binding.Change
		t.Repeat(map[string]func(*rapid.T){
			"store": func(t *rapid.T) {
				m, back := up(t), rapid.IntRange(0, len(granted)).Draw(t, "version")
				if back == 0 {
					granted, back = append(granted, storetest.Host4(storetest.PairAddress, rapid.ByteRange(1, 2).Draw(t, "client"), s.Now/1000*1000)), 1
				}
				if m.lease = &granted[len(granted)-back]; has(m) {
					m.unread = append(m.unread, *m.lease)
				}
			},
			"end": func(t *rapid.T) {
				if m := up(t); m.lease != nil {
					m.unread = append(m.unread, s.EndOf(*m.lease, rapid.SampledFrom([]binding.State{binding.Deleted, binding.Released}).Draw(t, "reason")))
					m.lease = nil
				}
			},
			"read":   func(t *rapid.T) { read(up(t)) },
			"resync": func(t *rapid.T) { resync(up(t)) },
			"restart": func(t *rapid.T) {
				m := servers[rapid.IntRange(0, len(servers)-1).Draw(t, "server")]
				runs++
				m.run = storetest.Run(m.run.Agent, runs)
				resync(m)
			},
			"maintenance": func(t *rapid.T) {
				if m := up(t); m == servers[1] {
					m.down = true
					both(func(s *storetest.Driver) {
						s.Forget(storetest.Context(s.Store).Index+1, s.Now, m.source, store.Forget{Agent: m.run.Agent, Maintenance: true})
					})
				}
			},
			"wait": func(t *rapid.T) { s.Now += rapid.SampledFrom([]binding.Time{10_000, 1000, 300, 600_000}).Draw(t, "ms") },
			"ask": func(t *rapid.T) {
				twin.Restart(t)
				free := isFree()
				for _, m := range servers {
					if free && !m.down && has(m) {
						t.Fatalf("the address is free, and %s has a lease", m.run.Agent)
					}
				}
			},
		})
		if s.Now += 1002_000; !isFree() {
			t.Fatal("the address is not free after all leases have run out")
		}
		if !bytes.Equal(s.Written(t), twin.Written(t)) {
			t.Fatal("the restored store differs")
		}
	})
}

func TestAComparisonGoesByTheServersOwnReports(t *testing.T) {
	now := storetest.NewDriver().Now
	s, _, _ := storetest.NewPair(storetest.Grant6(1, now), storetest.Grant6(2, now))
	s.LookAfter(2*source.OnTheWay, "a", "b")
	s.State6("x", storetest.Run("a", 3), storetest.Grant6(1, now-2000))
	if c := s.Comparisons("x")[0]; c.Missing != 2 || len(c.Others) != 0 {
		t.Errorf("a has lost one lease, and the renewal of the other: %+v", c)
	}
}

// A server that has lost its leases gives a client a second prefix. The client may use the first for as long as the partner has it.
func TestNewLeaseAfterALossLeavesThePartnersLease(t *testing.T) {
	first := storetest.Grant6(1, storetest.NewDriver().Now)
	first.Binding.IAID = 1
	s, _, _ := storetest.NewPair(first)
	s.Now += 6000
	emptied := storetest.Run("b", 3)
	s.State6("x", emptied)
	second := storetest.Grant6(2, s.Now)
	second.Binding.DUID, second.Binding.IAID = first.Binding.DUID, 1
	s.Send("x", emptied.Epoch, second)
	s.WantLeases(t, "while the partner has the first", 2)
	s.LookAlone(17, proof.Apart, "b")
	s.WantLeases(t, "when the first has run out, although the partner's agent is away", 1)
}

// After an outage, a release at the only running server arrives before its agent has said whether the pair has met meanwhile.
func TestReleaseInAnOutageWaitsForOneLook(t *testing.T) {
	s, a, _ := storetest.NewPair()
	s.SetLevel(level.Max)
	s.LookAlone(10, proof.Apart, "a")
	s.LookAfter(60_000)
	lease := storetest.Grant6(1, s.Now)
	s.Send("x", a.Epoch, lease, s.EndOf(lease, binding.Deleted))
	s.WantLeases(t, "b may have been back", 1)
	s.LookAlone(2, proof.Apart, "a")
	s.WantLeases(t, "a was alone all the time", 0)

	s.Send("x", a.Epoch, storetest.Grant6(2, s.Now))
	s.Now += hour
	s.Send("x", a.Epoch, s.EndOf(storetest.Grant6(2, s.Now), binding.Deleted))
	s.LookAlone(2, proof.Apart, "a")
	s.WantLeases(t, "after a jump of cluster time", 0)
}

// The only running server and its agent restart. Nobody can tell whether the partner was back before that, unless there was no time for it.
func TestDeletionAfterARebootOfTheLoneServer(t *testing.T) {
	for away, want := range map[binding.Time]uint64{3000: 0, 60_000: 1} {
		s, a, _ := storetest.NewPair()
		s.SetLevel(level.Max)
		s.LookAlone(10, proof.Apart, "a")
		lease, again := storetest.Grant6(1, s.Now), storetest.Run("a", 7)
		s.Send("x", a.Epoch, lease)
		s.LookAfter(away)
		s.State6("x", again, lease)
		s.LookAlone(2, proof.Apart, "a")
		s.Send("x", again.Epoch, s.EndOf(lease, binding.Deleted))
		s.LookAlone(40, proof.Apart, "a")
		s.WantLeases(t, "after the deletion", want)
	}
}

// dhcpd's copy of a lease is another version with the same end. It keeps the address from being free until that end.
func TestCopyCountsInItsLastSecond(t *testing.T) {
	for _, reason := range []binding.State{binding.Released, binding.Deleted} {
		s, a, b := storetest.NewPair(storetest.PairPool())
		s.SetLevel(level.Max)
		s.Now = s.Now/1000*1000 + 5990
		lease := storetest.Host4(storetest.PairAddress, 1, s.Now)
		copied := storetest.Host4(storetest.PairAddress, 1, s.Now-1000)
		copied.Binding.Valid++
		s.Send("x", b.Epoch, copied)
		s.Send("x", a.Epoch, lease)
		isFree := func() bool {
			s.Looked("x", a.Agent, proof.None)
			s.Looked("x", b.Agent, proof.None)
			s.Settle()
			key := record.AddressOf(lease.Binding.Key())
			stored, found := storetest.Table(s.Store).FindAddress(&key)
			looks := storetest.Looks{"x": {storetest.Fresh(a.Agent, proof.None), storetest.Fresh(b.Agent, proof.None)}}
			return (!found || stored.Entry.Ended()) && s.Judged(looks, storetest.PairAddress)[0] == 'F'
		}
		s.Now += binding.Time(lease.Binding.Valid)*1000 - 500
		if s.Send("x", a.Epoch, lease, s.EndOf(lease, reason)); isFree() {
			t.Errorf("%v: the address is free while the partner has its copy", reason)
		}
		if s.Now += 1000; !isFree() {
			t.Errorf("%v: the address is not free after the end of the copy", reason)
		}
	}
}

// The partner of a dhcpd dates its copy a second earlier, with the same end. The pair is cut, and the client renews and releases at the first server.
// The address is not free while the partner holds its copy, also in the copy's last second.
func TestCopyOfADhcpdKeepsItsLastSecond(t *testing.T) {
	s, a, b := storetest.NewDriver(), storetest.Run("a", 1), storetest.Run("b", 2)
	grant := func(at binding.Time, valid uint32) binding.Change {
		c := storetest.Host4(storetest.PairAddress, 1, at)
		c.Binding.Valid = valid
		return c
	}
	s.State("x", a, storetest.PairPool())
	s.State("x", b, storetest.PairPool())
	s.LookAfter(2000, "a", "b")
	s.Send("x", a.Epoch, grant(s.Now, 60))
	s.Send("x", b.Epoch, grant(s.Now-1000, 61))
	s.LookAfter(10_000, "a", "b")
	renewal := grant(s.Now, 60)
	s.Send("x", a.Epoch, renewal)
	s.LookAfter(2000, "a", "b")
	s.Send("x", a.Epoch, s.EndOf(renewal, binding.Released))
	s.LookAfter(47_500, "a", "b")
	s.WantFree(t, "half a second before the copy runs out", false, proof.Updated, "a", "b")
	s.LookAfter(1000, "a", "b")
	s.WantFree(t, "after it has run out", true, proof.Updated, "a", "b")
}
