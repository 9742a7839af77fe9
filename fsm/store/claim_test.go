package store

import (
	"bytes"
	"fmt"
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

// newPair returns a store whose source x has the agents a and b of a working pair. Both have sent the changes.
func newPair(changes ...binding.Change) (s *store4, a, b Statement) {
	s, a, b = newProving(), run("a", 1), run("b", 2)
	s.SetLevel(pairLevel)
	s.state6("x", a, changes...)
	s.state6("x", b, changes...)
	s.lookAfter(0, "a", "b")
	return s, a, b
}

// lookAfter lets time pass. Each second, and at the end, these agents of x look at servers that get their partner's updates.
func (s *store4) lookAfter(ms binding.Time, agents ...string) {
	for ; ms > 1000 && len(agents) > 0; ms -= 1000 {
		s.lookAfter(1000, agents...)
	}
	s.now += ms
	for _, a := range agents {
		s.looked("x", a, proof.Updated)
	}
	s.settle()
}

func (s *store4) endOf(grant binding.Change, reason binding.State) binding.Change {
	g := &grant.Binding
	return binding.Change{Event: binding.End, Reason: reason, Binding: binding.Binding{Kind: g.Kind, Prefix: g.Prefix, DUID: g.DUID, IAID: g.IAID,
		LastTransaction: min(s.now, g.LastTransaction+5000)}} // as the agent for Kea dates it
}

func (s *store4) status(source string) proof.Status {
	v := s.View()
	defer v.Release()
	status, _ := v.Completeness(source)
	return status
}

func (s *store4) wantLeases(t *testing.T, when string, want uint64) {
	t.Helper()
	if s.restart(t); s.Len() != want {
		t.Fatalf("%s: %d leases, want %d", when, s.Len(), want)
	}
}

const pairAddress = "192.0.2.10"

func pairPool() binding.Change { return subnet4("n", "192.0.0.0/16", "192.0.0.0/17") }

// wantFree checks whether the looks of these agents of x prove that pairAddress is free.
func (s *store4) wantFree(t *testing.T, when string, want bool, p proof.Partner, agents ...string) {
	t.Helper()
	l := looks{}
	for _, a := range agents {
		l["x"] = append(l["x"], fresh(a, p))
	}
	s.restart(t)
	if got := s.judged(l, pairAddress); (got[0] == 'F') != want {
		t.Fatalf("%s: %q, want free: %v", when, got, want)
	}
}

func TestOnlyTheSameDatabaseProvesForAnotherServer(t *testing.T) {
	s, _, _ := newPair(pairPool())
	s.wantFree(t, "both look", true, proof.Updated, "a", "b")
	s.wantFree(t, "one looks", false, proof.Updated, "b")
	s.Complete(s.index+1, s.now, []proof.Record{{Source: 1, Agent: "a", Complete: s.now, Partner: proof.Shared, Database: 7}})
	s.restart(t)
	for database, want := range map[uint64]string{7: "F u", 8: "? ?"} {
		if got := s.judged(looks{"x": {{Agent: "b", Fresh: true, Partner: proof.Shared, Database: database}}}, pairAddress); got != want {
			t.Errorf("a reads database 7, and b looks into %d: %q, want %q", database, got, want)
		}
	}
}

func TestALeaseEndsWhenItsLastServerDeletesIt(t *testing.T) {
	now := newProving().now
	for _, lease := range []binding.Change{host4(pairAddress, 1, now), grant6(1, now)} {
		for _, order := range []string{"abcd", "dcba", "bdac", "cadb"} {
			for _, sweeps := range []bool{false, true} {
				s, a, b := newPair(lease)
				agents, sources := []Statement{a, b, run("c", 3), run("d", 4)}, []string{"x", "x", "x", "y"}
				s.state6("x", agents[2], lease)
				s.state6("y", agents[3], lease)
				for _, name := range order {
					s.wantLeases(t, fmt.Sprintf("%v, order %s, sweeps %v, before %c", lease.Binding.Prefix, order, sweeps, name), 1)
					if i := name - 'a'; sweeps {
						s.state6(sources[i], agents[i])
					} else {
						s.apply(sources[i], agents[i].Epoch, s.endOf(lease, binding.Deleted))
					}
				}
				s.wantLeases(t, order, 0)
			}
		}
	}
}

func TestAReleaseEndsALeaseAtOnceAndFreesItAtTheLastServer(t *testing.T) {
	lease := host4(pairAddress, 1, newProving().now)
	s, a, b := newPair(pairPool(), lease)
	s.apply("x", a.Epoch, s.endOf(lease, binding.Released))
	s.wantLeases(t, "released at a", 0)
	s.wantFree(t, "released at a", false, proof.Updated, "a", "b")
	early := len(s.status("x").Agents[1].Stale)
	if s.lookAfter(onTheWay, "a", "b"); early != 0 || len(s.status("x").Agents[1].Stale) != 1 {
		t.Errorf("b has %d stale leases at once, and later %+v", early, s.status("x"))
	}
	s.apply("x", b.Epoch, s.endOf(lease, binding.Deleted))
	s.wantFree(t, "deleted at b", true, proof.Updated, "a", "b")
}

func TestADeletionWhileThePartnersAgentIsAway(t *testing.T) {
	for _, partnerHasIt := range []bool{true, false} {
		s, a, _ := newPair()
		s.lookAfter(10_000, "a")
		lease := grant6(1, s.now)
		s.apply("x", a.Epoch, lease, s.endOf(lease, binding.Deleted))
		s.wantLeases(t, "b may have the prefix", 1)
		if partnerHasIt {
			s.state6("x", run("b", 3), lease)
			s.wantLeases(t, "b has it", 1)
		} else {
			s.state6("x", run("b", 3))
			s.wantLeases(t, "b does not have it", 0)
		}
	}
	s, a, _ := newPair(pairPool())
	lease := host4(pairAddress, 1, s.now-60_000)
	s.apply("x", a.Epoch, lease, s.endOf(lease, binding.Deleted))
	s.state("x", run("b", 3), pairPool(), lease)
	s.wantLeases(t, "b has the address", 1)
}

func TestADeletionLeavesAnOverduePrefixThatThePartnerMayHaveRenewed(t *testing.T) {
	now := newProving().now
	s, a, _ := newPair(grant6(1, now), grant6(2, now))
	s.lookAfter(25_000)
	s.apply("x", a.Epoch, s.endOf(grant6(1, now+10_000), binding.Deleted), s.endOf(grant6(2, now), binding.Deleted))
	s.wantLeases(t, "a has deleted both", 2)
	s.lookAfter(1000, "a")
	s.wantLeases(t, "the line may have been cut while both agents were away", 2)
	s.lookAfter(1000, "a", "b")
	s.wantLeases(t, "b has renewed neither", 0)
}

func TestADeletedPrefixWaitsForThePartnersNextLook(t *testing.T) {
	for then, want := range map[string]uint64{"finds nothing": 0, "reports it": 1, "reports an older one": 1, "goes away": 1} {
		s, a, b := newPair()
		s.now += 100
		lease := grant6(1, s.now)
		s.apply("x", a.Epoch, lease, s.endOf(lease, binding.Deleted))
		s.lookAfter(100, "a")
		s.wantLeases(t, "b has not looked yet", 1)
		switch then {
		case "reports it":
			s.apply("x", b.Epoch, lease)
		case "reports an older one":
			s.apply("x", b.Epoch, grant6(1, s.now-5000))
		case "goes away":
			s.lookAfter(3000, "a")
			s.wantLeases(t, then, want)
			continue
		}
		s.lookAfter(800, "a", "b")
		s.wantLeases(t, then, want)
	}
}

// While the cluster has no leader all agents seem to be away. Kea before 3.0 writes a release like a deletion.
func TestAPrefixThatBothDeleteDuringAnElectionEnds(t *testing.T) {
	for _, bHasItAgain := range []bool{false, true} {
		lease := grant6(1, newProving().now)
		lease.Binding.Valid = 900
		s, a, b := newPair(lease)
		s.now += 5000
		s.apply("x", b.Epoch, s.endOf(lease, binding.Deleted))
		s.apply("x", a.Epoch, s.endOf(lease, binding.Deleted))
		s.lookAfter(3000, "a")
		s.wantLeases(t, "b may have fetched it from a", 1)
		want := uint64(0)
		if bHasItAgain {
			s.apply("x", b.Epoch, lease)
			want = 1
		}
		s.lookAfter(6000, "a", "b")
		s.wantLeases(t, "b has looked", want)
	}
}

func TestAPrefixThatTheHubDeletesWaitsForTheAbsentBranch(t *testing.T) {
	s, hub, _ := newPair()
	s.state6("x", run("c", 3))
	s.lookAfter(60_000, "a", "c")
	lease := grant6(1, s.now)
	lease.Binding.Valid = 900
	s.now += 5000 // an election
	s.apply("x", hub.Epoch, lease, s.endOf(lease, binding.Deleted))
	s.lookAfter(60_000, "a", "c")
	s.wantLeases(t, "b has not looked", 1)
}

func TestMoreReleasesThanContestsLeaveDoubtUntilAResync(t *testing.T) {
	s, a, b := newPair(pairPool())
	for n := range maxContests + 10 {
		lease := host4(netip.AddrFrom4([4]byte{192, 0, byte(10 + n>>8), byte(n)}).String(), byte(n), s.now)
		slow, fast := b, a
		if n == maxContests {
			slow, fast = a, b
		}
		s.apply("x", slow.Epoch, lease)
		s.apply("x", fast.Epoch, lease, s.endOf(lease, binding.Released))
	}
	if s.lookAfter(1000, "a", "b"); !s.status("x").Agents[1].NeedsResync {
		t.Error("b is not asked for a resync")
	}
	if s.status("x").Agents[0].Untracked {
		t.Error("a has lost its claims, although b has filled the list")
	}
	s.wantFree(t, "before the resync", false, proof.Updated, "a", "b")
	s.state("x", b, pairPool())
	s.wantFree(t, "after it", true, proof.Updated, "a", "b")
}

// modelServer is a DHCP server with one address, and its agent.
type modelServer struct {
	source string
	run    Statement
	lease  *binding.Change
	unread []binding.Change
	down   bool
}

// Servers store and delete any version of a lease in any order, as late updates and operators make them do. The address is never free while
// a server that counts has a lease, and is free when all have run out.
func TestNoAddressIsFreeWhileAServerHasIt(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, a, b := newPair(pairPool())
		twin, _, _ := newPair(pairPool()) // is restored again and again
		both := func(f func(s *store4)) { twin.now = s.now; f(s); f(twin) }
		servers, runs := []*modelServer{{source: "x", run: a}, {source: "x", run: b}}, uint64(3)
		if source := rapid.SampledFrom([]string{"", "x", "y"}).Draw(t, "third"); source != "" {
			servers = append(servers, &modelServer{source: source, run: run("c", runs)})
			both(func(s *store4) { s.state(source, run("c", runs), pairPool()) })
		}
		up := func(t *rapid.T) *modelServer {
			m := servers[rapid.IntRange(0, len(servers)-1).Draw(t, "server")]
			if m.down {
				t.Skip()
			}
			return m
		}
		has := func(m *modelServer) bool { return m.lease != nil && m.lease.Binding.LastTransaction+1000_000 > s.now }
		read := func(m *modelServer) {
			both(func(s *store4) { s.apply(m.source, m.run.Epoch, m.unread...) })
			m.unread = nil
		}
		resync := func(m *modelServer) {
			if m.unread, m.down = []binding.Change{pairPool()}, false; has(m) {
				m.unread = append(m.unread, *m.lease)
			}
			s.now++
			both(func(s *store4) { s.state(m.source, m.run, m.unread...) })
			m.unread = nil
		}
		isFree := func() bool {
			l := looks{}
			for _, m := range servers {
				if !m.down {
					read(m)
					both(func(s *store4) {
						s.looked(m.source, m.run.Agent, proof.None)
						s.settle()
						s.byName[m.source].trust.lostUntil = 0
					}) // signs of loss are best effort
					l[m.source] = append(l[m.source], fresh(m.run.Agent, proof.None))
				}
			}
			key := addressOf(binding.Key{Prefix: netip.MustParsePrefix(pairAddress + "/32")})
			k, ok := s.known(&key)
			return (!ok || k.entry.ended() || k.entry.expiry() <= s.now) && s.judged(l, pairAddress)[0] == 'F'
		}
		var granted []binding.Change
		t.Repeat(map[string]func(*rapid.T){
			"store": func(t *rapid.T) {
				m, back := up(t), rapid.IntRange(0, len(granted)).Draw(t, "version")
				if back == 0 {
					granted, back = append(granted, host4(pairAddress, rapid.ByteRange(1, 2).Draw(t, "client"), s.now/1000*1000)), 1
				}
				if m.lease = &granted[len(granted)-back]; has(m) {
					m.unread = append(m.unread, *m.lease)
				}
			},
			"end": func(t *rapid.T) {
				if m := up(t); m.lease != nil {
					m.unread = append(m.unread, s.endOf(*m.lease, rapid.SampledFrom([]binding.State{binding.Deleted, binding.Released}).Draw(t, "reason")))
					m.lease = nil
				}
			},
			"read":   func(t *rapid.T) { read(up(t)) },
			"resync": func(t *rapid.T) { resync(up(t)) },
			"restart": func(t *rapid.T) {
				m := servers[rapid.IntRange(0, len(servers)-1).Draw(t, "server")]
				runs++
				m.run = run(m.run.Agent, runs)
				resync(m)
			},
			"maintenance": func(t *rapid.T) {
				if m := up(t); m == servers[1] {
					m.down = true
					both(func(s *store4) { s.Forget(s.index+1, s.now, m.source, Forget{Agent: m.run.Agent, Maintenance: true}) })
				}
			},
			"wait": func(t *rapid.T) { s.now += rapid.SampledFrom([]binding.Time{10_000, 1000, 300, 600_000}).Draw(t, "ms") },
			"ask": func(t *rapid.T) {
				twin.restart(t)
				free := isFree()
				for _, m := range servers {
					if free && !m.down && has(m) {
						t.Fatalf("the address is free, and %s has a lease", m.run.Agent)
					}
				}
			},
		})
		if s.now += 1002_000; !isFree() {
			t.Fatal("the address is not free after all leases have run out")
		}
		if !bytes.Equal(s.written(t), twin.written(t)) {
			t.Fatal("the restored store differs")
		}
	})
}

func TestAComparisonGoesByTheServersOwnReports(t *testing.T) {
	now := newProving().now
	s, _, _ := newPair(grant6(1, now), grant6(2, now))
	s.lookAfter(2*onTheWay, "a", "b")
	s.state6("x", run("a", 3), grant6(1, now-2000))
	if c := s.Comparisons("x")[0]; c.Missing != 1 || len(c.Others) != 0 {
		t.Errorf("a has lost one lease, and has an older version of the other: %+v", c)
	}
}

// A server that has lost its leases gives a client a second prefix. The client may use the first for as long as the partner has it.
func TestNewLeaseAfterALossLeavesThePartnersLease(t *testing.T) {
	first := grant6(1, newProving().now)
	first.Binding.IAID = 1
	s, _, _ := newPair(first)
	s.now += 6000
	emptied := run("b", 3)
	s.state6("x", emptied)
	second := grant6(2, s.now)
	second.Binding.DUID, second.Binding.IAID = first.Binding.DUID, 1
	s.apply("x", emptied.Epoch, second)
	s.wantLeases(t, "while the partner has the first", 2)
	s.lookAlone(17, proof.Apart, "b")
	s.wantLeases(t, "when the first has run out, although the partner's agent is away", 1)
}
