package rules_test

import (
	"slices"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

// TestWhoseLeaseIsTrue checks which lease the store chooses when reports disagree. Each case says what has really happened, which reports the cluster
// gets, and which lease the customer really has.
func TestWhoseLeaseIsTrue(t *testing.T) {
	type report struct {
		server, way int
		version
		ahead int // seconds, of the reporter's clock
	}
	const a, b = 0, 1
	const single, pair, database = 1, 2, 4
	var (
		none        version
		old         = version{1, 1, -60}
		renewed     = version{1, 1, -30}
		moved       = version{1, 2, -5}
		other       = version{2, 1, -5}
		movedAtOnce = version{1, 2, -60}
		movedNow    = version{1, 2, 0}
		movedBehind = version{1, 2, -600} // just now, by a clock that is behind
		otherBehind = version{2, 1, -600}
		oldAhead    = version{1, 1, 540} // a minute ago, by a clock that is ahead
	)
	knownKinds := map[string]int{
		"a line holds up the client before, whose copy is dated a second earlier":       pair,
		"the same, or the client has returned in that second":                           pair,
		"the same, read when the clock is right again":                                  pair,
		"the server fetches that lease when its clock is right again":                   pair,
		"the agents come late with a lease from the future, and with the move after it": pair,
		"the same with a change of hands, and agents that come late":                    pair,
		"a clock is corrected between a renewal and a move in the next second":          single | pair | database,
		"a server that was cut off has a move, and boots with its clock ahead":          pair,
		"the same, if that lease was renewed and given away":                            single | pair | database,
		"a server boots behind, and gives a released address to the next client":        pair,
	}
	both := func(way int, v version, ahead int) []report { return []report{{a, way, v, ahead}, {b, way, v, ahead}} }
	at := func(server, way int, v version, ahead int) []report { return []report{{server, way, v, ahead}} }
	for _, tc := range []struct {
		happened string
		sources  int
		reports  [][]report // a single server is a
		holds    version
	}{
		// Right clocks, and no loss.
		{"a move", single | pair | database, [][]report{both(seen, old, 0), both(seen, moved, 0)}, moved},
		{"a move while no agent ran", single | pair | database, [][]report{both(seen, old, 0), both(reloaded, moved, 0)}, moved},
		{"a move in the second of a renewal", single | pair | database, [][]report{both(seen, old, 0), at(a, seen, movedAtOnce, 0)}, movedAtOnce},
		{"a held copy of that renewal", pair | database, [][]report{at(a, seen, old, 0), at(a, seen, movedAtOnce, 0), at(b, seen, old, 0)}, movedAtOnce},
		{"both come late, after a wipe of the partner", pair,
			[][]report{at(a, seen, movedAtOnce, 0), at(a, deleted, movedAtOnce, 0), at(b, seen, old, 0), at(b, seen, movedAtOnce, 0)}, movedAtOnce},
		{"a late update at one server", pair, [][]report{both(seen, moved, 0), at(b, seen, old, 0)}, moved},
		{"a line holds up the client before, whose copy is dated a second earlier", pair,
			[][]report{at(a, seen, old, 0), at(a, seen, other, 0), at(b, seen, version{1, 1, -61}, -60)}, other},
		{"a resync after a late update", pair, [][]report{at(a, seen, moved, 0), at(a, seen, old, 0), at(b, listed, moved, 0)}, moved},
		{"an operator enters the old lease again", single | database, [][]report{both(seen, old, 0), both(seen, moved, 0), both(seen, old, 0)}, old},

		// Older data.
		{"a restore after a move", single | pair | database, [][]report{both(seen, old, 0), both(seen, renewed, 0), both(seen, moved, 0), both(reloaded, old, 0)}, moved},
		{"a restore after a change of hands", single | pair | database, [][]report{both(seen, old, 0), both(deleted, old, 0), both(seen, other, 0), both(reloaded, old, 0)}, other},
		{"a restore of a lease that the cluster never had", single | pair | database, [][]report{both(seen, moved, 0), both(reloaded, old, 0)}, moved},
		{"a second resync after a restore", single | pair | database, [][]report{both(seen, other, 0), both(reloaded, old, 0), both(listed, old, 0)}, other},
		{"a restore of one server", pair, [][]report{both(seen, moved, 0), at(b, reloaded, old, 0)}, moved},
		{"a primary is rebuilt from a stale standby", pair, [][]report{both(seen, old, 0), at(a, seen, other, 0), at(a, reloaded, none, 0), at(b, reloaded, old, 0), at(a, seen, old, 0)}, other},
		{"the same, with a port that the cluster never had", pair, [][]report{at(a, seen, moved, 0), at(a, reloaded, none, 0), at(b, reloaded, old, 0), at(a, seen, old, 0)}, moved},
		{"a restored server overwrites its partner's lease with a client that the cluster has never had", pair,
			[][]report{both(seen, other, 0), at(a, reloaded, old, 0), at(b, seen, old, 0)}, other},
		{"the same, if both clocks are always ahead", pair,
			[][]report{both(seen, version{2, 1, 595}, 600), at(a, reloaded, oldAhead, 600), at(b, seen, oldAhead, 600)}, other},
		{"a server loses a lease, and its partner's agent comes late with the client before", pair,
			[][]report{at(a, seen, other, 0), at(a, reloaded, none, 0), at(b, seen, old, 0), at(b, deleted, old, 0)}, other},
		{"a restore after a release", single | database, [][]report{both(seen, old, 0), both(released, old, 0), both(reloaded, old, 0)}, none},
		{"the same, or the client has returned in that second", pair, [][]report{both(seen, old, 0), both(released, old, 0), both(reloaded, old, 0)}, old},
		{"a restore after a wipe", pair, [][]report{both(seen, old, 0), both(deleted, old, 0), both(reloaded, old, 0)}, old},
		{"a move after a restore", single | pair | database, [][]report{both(seen, renewed, 0), both(reloaded, old, 0), both(seen, moved, 0)}, moved},
		{"Kea 2.2 gets a release after a restore", single | pair | database, [][]report{both(seen, renewed, 0), both(reloaded, old, 0), both(deleted, old, 0)}, none},

		// Wrong clocks.
		{"a standby boots behind, with an old port", pair, [][]report{at(a, seen, moved, 0), at(b, reloaded, old, -600)}, moved},
		{"a standby boots behind, with an old client", pair, [][]report{at(a, seen, other, 0), at(b, reloaded, old, -600)}, other},
		{"a move by a clock that is behind", single | pair | database, [][]report{both(seen, old, 0), at(a, seen, movedBehind, -600)}, movedBehind},
		{"the same before a restart", single | pair | database, [][]report{both(seen, old, 0), both(reloaded, movedBehind, -597)}, movedBehind},
		{"the same, read when the clock is right again", single | pair | database, [][]report{both(seen, old, 0), both(listed, movedBehind, 0)}, movedBehind},
		{"the partner lists the lease from before that move", pair, [][]report{at(a, seen, movedBehind, -600), at(b, listed, old, 0)}, movedBehind},
		{"the server fetches that lease when its clock is right again", pair,
			[][]report{at(b, seen, old, 0), at(a, seen, movedBehind, -600), at(a, seen, old, 0)}, movedBehind},
		{"an agent catches up, and its clock is corrected meanwhile", pair,
			[][]report{at(a, seen, old, 0), at(a, seen, other, 0), at(b, seen, old, -60), at(b, seen, other, 0)}, other},
		{"the same with a move, while the partner's agent is away", pair, [][]report{at(b, seen, old, -60), at(b, seen, moved, 0)}, moved},
		{"a clock is set back between a renewal and a move, and the partner's agent is late", pair, [][]report{
			at(a, seen, version{1, 1, -4}, 4), at(a, seen, moved, 0), at(b, seen, version{1, 1, -4}, 0), at(b, seen, moved, 0)}, moved},
		{"a standby that is behind repeats the old lease, before the new one is listed", pair,
			[][]report{both(seen, old, 0), at(b, reloaded, old, -600), at(a, reloaded, other, 0)}, other},
		{"a standby that is cut off lists an old client, whose stamp is in the future", pair,
			[][]report{at(a, seen, other, 0), at(b, reloaded, oldAhead, 0)}, other},
		{"a server boots behind and is the first to list a lease, which its partner has since given away", pair,
			[][]report{at(a, reloaded, old, -59), at(b, seen, old, 0), at(b, listed, other, 0)}, other},
		{"a server fetches the client before from its partner, whom a clock has dated ahead", pair,
			[][]report{both(seen, oldAhead, 600), at(a, seen, other, 0), at(a, seen, oldAhead, 0)}, other},
		{"a server boots with a clock that is behind, and its partner has given the address away", pair,
			[][]report{at(a, reloaded, old, -600), at(b, seen, other, 0)}, other},
		{"the partner's agent comes late with the client before, whom a clock has dated ahead", pair,
			[][]report{at(a, seen, oldAhead, 600), at(a, seen, other, 0), at(b, seen, oldAhead, 0)}, other},
		{"an address changes hands by a clock that is behind, and the partner's agent comes late with the client before", pair,
			[][]report{at(a, seen, otherBehind, -600), at(b, seen, old, 0), at(b, deleted, old, 0)}, otherBehind},
		{"the agents come late with a lease from the future, and with the move after it", pair,
			[][]report{both(seen, oldAhead, 0), at(a, reloaded, moved, 0), at(b, seen, moved, 0)}, moved},
		{"the same with a change of hands, and agents that come late", pair, [][]report{both(seen, oldAhead, 0), at(a, reloaded, other, 0), at(b, seen, other, 0)}, other},
		{"a server inherits a lease and repeats the client before, then both have a move in the same second", pair, [][]report{
			at(a, seen, version{2, 1, -70}, 0), at(a, released, version{2, 1, -70}, 0), at(b, seen, old, -60), at(b, deleted, old, -60),
			at(a, seen, version{2, 1, -70}, 0), at(b, seen, movedAtOnce, -60), at(a, seen, movedAtOnce, -60)}, movedAtOnce},
		{"a server boots behind and lists a lease, then its partner's agent comes late with the release and the next client", pair,
			[][]report{at(b, reloaded, old, -58), at(a, seen, old, 0), at(a, deleted, old, 0), at(a, seen, other, 0)}, other},
		{"a move by a clock that is a little ahead, and only the partner's agent returns", pair,
			[][]report{both(seen, version{1, 1, -30}, 30), at(b, reloaded, version{1, 2, 25}, 0)}, version{1, 2, 25}},
		{"the partner lists the next client before the deletion of a lease from the future", pair,
			[][]report{at(a, seen, oldAhead, 600), at(b, reloaded, other, 0), at(a, deleted, oldAhead, 0)}, other},
		{"a clock is corrected, and a move is listed in the instant that it happens", single | pair | database,
			[][]report{at(a, seen, oldAhead, 600), at(a, reloaded, movedNow, 0)}, moved},
		{"a clock is corrected between a renewal and a move in the next second", single | pair | database,
			[][]report{at(a, seen, oldAhead, 0), at(a, reloaded, version{1, 2, -1}, 0)}, moved},
		{"an address changes hands in an outage that cluster time has missed, and one agent stays away", pair,
			[][]report{both(seen, old, 0), at(b, deleted, old, 300), at(b, seen, version{2, 1, 200}, 300)}, other},
		{"a server boots behind, and gives a released address away before its agent has listed it", pair,
			[][]report{at(b, seen, old, 0), at(b, released, old, 0), at(a, reloaded, version{2, 1, -598}, -600)}, other},
		{"a server that was cut off has a move, and boots with its clock ahead", pair, [][]report{at(a, seen, old, 0), at(b, reloaded, moved, 90)}, moved},
		{"cluster time has missed an outage, in which the address has changed hands", pair,
			[][]report{both(seen, old, 0), at(a, reloaded, version{2, 1, 20}, 100)}, other},
		{"a server whose clock is always ahead misses a move, and lists the lease again", pair,
			[][]report{at(b, seen, version{1, 1, -2}, 40), at(a, seen, moved, 0), at(b, reloaded, version{1, 1, -2}, 40)}, moved},
		{"the same, if its agent was away before", pair, [][]report{at(a, seen, moved, 0), at(b, reloaded, version{1, 1, -2}, 40)}, moved},
		{"a move after a clock was ahead", single | pair | database, [][]report{both(seen, oldAhead, 600), both(reloaded, moved, 0)}, moved},
		{"a move that agents read by a clock that is ahead", single | pair | database, [][]report{both(seen, old, 0), both(reloaded, moved, 600)}, moved},

		// Both.
		{"machines are rolled back with their clocks", single | pair | database, [][]report{both(seen, old, 0), both(seen, moved, 0), both(reloaded, old, -60)}, moved},
		{"a restore of a lease whose stamp is in the future", single | pair | database,
			[][]report{both(seen, oldAhead, 600), both(seen, moved, 0), both(reloaded, oldAhead, 0)}, moved},
		{"the same, if that lease was renewed and given away", single | pair | database,
			[][]report{both(seen, oldAhead, 600), both(seen, renewed, 0), both(seen, other, 0), both(reloaded, oldAhead, 0)}, other},
		{"a power cut loses a move, and the clock's battery is dead", single | pair | database,
			[][]report{both(seen, moved, 0), both(reloaded, old, -600)}, moved},
		{"an address changes hands by a clock that is behind, and the old lease is listed by another", pair,
			[][]report{both(seen, old, 0), at(a, seen, otherBehind, -600), at(b, reloaded, old, -600)}, otherBehind},
		{"a power cut loses a move, the server boots ahead, and its partner fetches the old lease", pair,
			[][]report{at(a, seen, moved, 0), at(a, reloaded, old, 25), at(b, seen, old, 0)}, moved},
		{"a clock that is behind gives the address away, its server fetches the client before, and lists it without an age", pair, [][]report{
			at(a, seen, version{1, 1, -630}, -600), at(a, seen, otherBehind, -590), at(a, reloaded, old, 0), at(a, reloaded, old, -600)}, otherBehind},
		{"a server boots behind, and gives a released address to the next client", pair, [][]report{
			both(seen, old, 0), at(b, reloaded, old, 0), at(a, reloaded, none, 0), at(b, deleted, old, 0), at(b, seen, otherBehind, 0)}, otherBehind},
		{"a synchronization prefers the old lease, by its stamp", pair,
			[][]report{both(seen, old, 0), at(a, seen, otherBehind, -600), at(a, seen, old, 0), both(listed, old, 0)}, otherBehind},
		{"a restore, or a clock that nobody saw behind: the clocks count as right", single | pair | database,
			[][]report{both(seen, old, 0), both(reloaded, movedBehind, 0)}, old},
		{"the next renewal settles that, although only the agents' clocks are right", single | pair | database,
			[][]report{both(seen, old, 0), both(reloaded, movedBehind, 0), both(seen, version{1, 2, -590}, 0)}, moved},
		{"the same after a change of hands, whose granting server's agent has the same clock", pair,
			[][]report{both(seen, old, 0), both(reloaded, otherBehind, 0), at(a, seen, version{2, 1, -590}, -590)}, other},
		{"the same after a change of hands", single | database,
			[][]report{both(seen, old, 0), both(reloaded, otherBehind, 0), both(seen, version{2, 1, -590}, 0)}, other},
	} {
		for kind, name := range map[int]string{single: "one server", pair: "a pair", database: "a database"} {
			if tc.sources&kind == 0 {
				continue
			}
			t.Run(tc.happened+"/"+name, func(t *testing.T) {
				s := newServers(min(kind, 2), kind == database)
				for i, r := range slices.Concat(tc.reports...) {
					if kind != single || r.server == a {
						s.play(r.server, r.way, r.version, r.ahead, uint64(10+i))
					}
				}
				if knownKinds[tc.happened]&kind != 0 {
					_, isRight := s.stored(tc.holds)
					knownCase(t, isRight, tc.happened)
					s.wantAfterRenewal(t, tc.holds, min(kind, 2))
					return
				}
				for _, v := range []version{old, moved, other} {
					want := v.client == tc.holds.client && v.port == tc.holds.port
					if _, is := s.stored(v); is != want {
						t.Errorf("the store has client %d at port %d: %v, want %v", v.client, v.port, is, want)
					}
				}
			})
		}
	}
}

// One clock of a pair is always 40 s ahead. So the lease that the other server gives 15 s later has the older stamp.
func TestMoveAtTheServerWithTheRightClock(t *testing.T) {
	for _, order := range [][]int{{0, 1}, {1, 0}} {
		s, old, moved := newServers(2, false), version{1, 1, 40}, version{1, 2, 15}
		s.play(1, seen, old, 40, 0)
		s.play(0, seen, old, 0, 0)
		s.Now += 20_000
		for _, server := range order {
			s.play(server, reloaded, moved, 40*server, uint64(10+server))
		}
		if _, isStored := s.stored(moved); !isStored {
			t.Errorf("the client is at its former port after resyncs of the servers %v", order)
		}
	}
}

// A lease that is dated ahead comes from the partner after the clock was corrected, so it has no age. An agent that was cut off reports it late,
// and then the move that has followed it.
func TestMoveAfterALeaseWithoutAnAge(t *testing.T) {
	for name, tc := range map[string]struct {
		isKnown bool
		isSeen  bool
	}{"the move is listed": {isKnown: true}, "the lease never had an age": {isSeen: true}} {
		s, old, moved := newServers(2, false), version{1, 1, 600}, version{1, 2, 15}
		if tc.isKnown {
			s.play(0, seen, old, 600, 0)
		}
		s.Now += 60_000
		if !tc.isKnown {
			s.play(0, seen, old, 0, 0)
		}
		s.play(1, seen, old, 0, 0)
		for _, server := range []int{1, 0} {
			if tc.isSeen && server == 1 {
				s.play(server, seen, moved, 0, 0)
			} else {
				s.play(server, reloaded, moved, 0, uint64(10+server))
			}
		}
		_, isStored := s.stored(moved)
		knownCase(t, isStored, name)
		s.wantAfterRenewal(t, moved, 2)
	}
}

// A clock that was ahead has dated a lease after that of the next client. After an outage, the agents report both leases, one agent after the other.
func TestNextClientAfterALeaseThatIsDatedAhead(t *testing.T) {
	s, first, next := newPairOfServers(), version{1, 1, 90}, version{2, 1, 60}
	s.Now += 100_000
	for server := range servers {
		s.play(server, seen, first, 0, 0)
		s.play(server, deleted, first, 0, 0)
		s.play(server, seen, next, 0, 0)
		if _, isStored := s.stored(next); !isStored {
			t.Errorf("the next client has no lease after the reports of server %d", server)
		}
	}
}

// A clock that was ahead has dated a lease and its release. That is listed when the clock is right again, and the partner has the next client.
func TestNextClientAfterAReleaseThatIsDatedAhead(t *testing.T) {
	for _, way := range []int{seen, listed} {
		s, first, next := newPairOfServers(), version{1, 1, 90}, version{2, 1, 20}
		s.play(0, seen, first, 90, 0)
		s.Now += 100_000
		release := s.EndOf(s.report(first, 0), binding.Released)
		release.Binding.LastTransaction = s.start + 95_000
		s.State6("x", storetest.Run("a", 9), release)
		s.play(1, way, next, 0, 10)
		if _, isStored := s.stored(next); !isStored {
			t.Errorf("way %d: the next client has no lease", way)
		}
	}
}

// A server boots a day behind, and lists an old lease without an age. The partner has the next client, which comes before or after that list ends.
func TestNextClientDuringAListWithoutAges(t *testing.T) {
	for _, hasEnded := range []bool{true, false} {
		s, first, next := newPairOfServers(), version{1, 1, -400}, version{2, 1, -50}
		s.Now += 1000
		s.runs[0] = storetest.Run(servers[0].Agent, 10)
		s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", s.runs[0])
		if s.send(0, s.report(first, -86400)); hasEnded {
			s.EndStatement(storetest.Context(s.Store).Index+1, s.Now, "x", s.runs[0].Epoch, store.StatementEnd{})
		}
		s.play(1, seen, next, 0, 0)
		if _, isStored := s.stored(next); !isStored {
			t.Errorf("the list has ended: %v; the next client has no lease", hasEnded)
		}
	}
}

// One clock is always 40 s ahead. While the partner is away, two clients use an address and give it back. The partner lists the first one.
func TestEndedLeaseStaysEndedByAClockThatIsAhead(t *testing.T) {
	for _, away := range []binding.Time{10_000, 60_000} { // its stamp is still in the future, or looks true
		s, first, next := newPairOfServers(), version{1, 1, 40}, version{2, 1, 50}
		s.play(0, seen, first, 40, 0)
		s.Now += 10_000
		s.play(0, released, first, 40, 0)
		s.play(0, seen, next, 40, 0)
		s.Now += 5_000
		s.play(0, released, next, 40, 0)
		s.Now += away
		s.play(1, reloaded, first, 0, 10)
		if _, isStored := s.stored(first); isStored {
			t.Errorf("after %d ms: the first client's lease has returned", away)
		}
	}
}

// One clock is always 40 s ahead. An address goes back to its first client while no agent runs, and the partner lists that without an age.
func TestFirstClientReturnsByAClockThatIsAhead(t *testing.T) {
	s, first, next, again := newPairOfServers(), version{1, 1, 40}, version{2, 1, 50}, version{1, 1, 60}
	s.play(0, seen, first, 40, 0)
	s.play(0, released, first, 40, 0)
	s.Now += 10_000
	s.play(1, seen, next, 0, 0)
	s.Now += 15_000
	s.play(1, reloaded, again, 0, 10)
	if _, isStored := s.stored(again); !isStored {
		t.Error("the first client has no lease")
	}
}

// Both clocks are ten minutes ahead. An address goes back to its first client while no agent runs, and then the clocks are corrected.
func TestFirstClientReturnsBeforeTheClocksAreCorrected(t *testing.T) {
	s, first, next, again := newPairOfServers(), version{1, 1, 600}, version{2, 1, 610}, version{1, 1, 620}
	for _, v := range []version{first, next} {
		s.play(0, seen, v, 600, 0)
		s.play(1, seen, v, 600, 0)
		if v == first {
			s.play(0, released, v, 600, 0)
		}
		s.Now += 10_000
	}
	s.Now += 5_000
	s.play(0, reloaded, again, 0, 10)
	s.play(1, reloaded, again, 0, 11)
	if _, isStored := s.stored(again); !isStored {
		t.Error("the first client has no lease")
	}
}

// Cluster time is 40 s ahead after an outage of all nodes. One server has booted with a dead battery, and lists a lease without an age.
// Its partner's agent then sends the next client's lease, which it has held back.
func TestHeldLeaseFollowsOneWithoutAgeWhileClusterTimeIsAhead(t *testing.T) {
	s, first, next := newPairOfServers(), version{1, 1, 0}, version{2, 1, 70}
	s.Now += 130_000
	s.play(1, reloaded, first, -86400, 10)
	s.play(0, seen, next, -40, 0)
	if _, isStored := s.stored(next); !isStored {
		t.Error("the next client has no lease")
	}
}

// In a split, each server gives the prefix to a client. The second server then lists the first lease. It has fetched that after an unwatched
// release, unless it may have lost data.
func TestLoserOfASplitReturnsWhenBothServersHaveIt(t *testing.T) {
	for happened, want := range map[string]bool{
		"a release": true, "a release, and the first server has other data": true, "a grant before the split": false, "a loss": false,
		"a grant while the second server was down": true,
	} {
		s, first, next := newPairOfServers(), version{1, 1, 10}, version{2, 1, 20}
		s.play(0, reloaded, version{}, 0, 9) // the smallest numbers give one id to both servers
		switch happened {
		case "a grant before the split":
			s.LookAlone(10, proof.Updated, "a", "b")
		case "a grant while the second server was down":
			s.LookAlone(10, proof.Apart, "a")
		default:
			s.LookAlone(10, proof.Apart, "a", "b")
		}
		s.play(0, seen, first, 0, 0)
		s.LookAlone(10, proof.Apart, "a", "b")
		s.play(1, seen, next, 0, 0)
		s.LookAlone(10, proof.Apart, "a")
		switch happened {
		case "a release, and the first server has other data":
			s.play(0, reloaded, first, 0, 10)
			s.play(0, reloaded, first, 0, 11)
		case "a loss":
			s.play(1, reloaded, version{}, 0, 12)
		}
		s.LookAfter(5_000, "a")
		s.play(1, reloaded, first, 0, 13)
		// In these cases the answer is known to be wrong. The later client has left without a report, so the store keeps that client's lease until the first
		// client renews.
		if _, isStored := s.stored(first); want {
			knownCase(t, isStored, happened)
		} else if isStored {
			t.Errorf("after %s, the first client has the lease", happened)
		}
		if rows := s.Conflicts().Rows; !slices.ContainsFunc(rows, func(c binding.Conflict) bool { return c.Kind == binding.ClientKind }) {
			t.Errorf("after %s, operators see no conflict of two clients: %+v", happened, rows)
		}
		s.wantAfterRenewal(t, first, 2)
	}
}

// In a split, a client renews and releases at one server, which gives the prefix to the next. Then a power cut takes that server back.
func TestOwnRenewalFromASplitDoesNotReturn(t *testing.T) {
	s, first, renewed, next := newPairOfServers(), version{1, 1, 0}, version{1, 1, 10}, version{2, 1, 20}
	s.play(0, reloaded, first, 0, 9)
	s.play(1, reloaded, first, 0, 8)
	s.LookAlone(10, proof.Apart, "a", "b")
	s.play(1, seen, renewed, 0, 0)
	s.LookAlone(10, proof.Apart, "a", "b")
	s.play(1, deleted, renewed, 0, 0)
	s.play(1, seen, next, 0, 0)
	s.LookAlone(10, proof.Apart, "a", "b")
	for _, epoch := range []uint64{10, 11} {
		s.play(1, reloaded, renewed, 0, epoch)
	}
	if _, isStored := s.stored(next); !isStored {
		t.Error("the next client has no lease")
	}
}

// A client renews at a server whose clock is ten minutes behind. The pair then writes an earlier and shorter lease over that one. It lies in the
// future of that clock, so it has no age.
func TestShorterLeaseWithoutAgeEndsNoLeaseEarly(t *testing.T) {
	s := newPairOfServers()
	s.Now += 20_000
	s.play(0, seen, version{1, 1, -580}, -600, 0)
	renewal, _ := s.stored(version{1, 1, -580})
	s.Now += 15_000
	for server := range 2 {
		earlier := s.report(version{1, 1, 0}, -600)
		earlier.Binding.Valid, earlier.Binding.Preferred = s.valid/2, s.valid/2
		s.send(server, earlier)
	}
	e, _ := s.stored(version{1, 1, 0})
	if got, want := record.ExpiryOf(e.Valid, e.LastTransaction), record.ExpiryOf(renewal.Valid, renewal.LastTransaction); got < want {
		t.Errorf("the lease ends %v early", want.Sub(got))
	}
}

// Agents catch up after all leases have run out. If the time of the lease went back, routers would ignore its end.
func TestLateAgentDoesNotDateAnInheritedLeaseBack(t *testing.T) {
	s, first, next, renewed := newPairOfServers(), version{1, 1, 0}, version{2, 1, 30}, version{2, 1, 60}
	s.Now += binding.Time(s.valid+70) * 1000
	s.play(0, seen, renewed, 0, 0)
	s.play(0, deleted, renewed, 0, 0)
	s.play(1, seen, first, 0, 0)
	s.play(1, deleted, first, 0, 0)
	s.play(1, seen, next, 0, 0)
	if e, _ := s.stored(next); e.LastTransaction != s.start+60_000 {
		t.Errorf("the lease is %+v", e)
	}
}

// A client moves and releases at the second server, while the first is down. That server returns with the former version, and has lost nothing.
func TestOlderVersionAfterAnOutageIsNoLoss(t *testing.T) {
	s, first, moved := newPairOfServers(), version{1, 1, 0}, version{1, 2, 10}
	s.play(0, reloaded, first, 0, 9)
	s.play(1, reloaded, first, 0, 8)
	s.LookAlone(10, proof.Apart, "b")
	s.play(1, seen, moved, 0, 0)
	s.LookAlone(10, proof.Apart, "b")
	for i := range uint64(2) {
		s.Now += 10_000
		s.play(0, reloaded, first, 0, 10+2*i)
		s.runs[1] = storetest.Run("b", 11+2*i)
		s.State6("x", s.runs[1], s.EndOf(s.report(moved, 0), binding.Deleted))
		for _, c := range s.Comparisons("x") {
			if c.Missing != 0 {
				t.Errorf("after %d restarts, the server of %s counts as having lost a lease", i+1, c.Agent)
			}
		}
	}
}

// The servers are down in turns, and each gives the prefix to a client. The second client leaves, and the first server returns.
func TestLoserOfASplitOutlivesTheWinner(t *testing.T) {
	for _, end := range []int{seen, released, deleted} {
		s, first, next := newPairOfServers(), version{1, 1, 0}, version{2, 1, 20}
		s.play(0, reloaded, first, 0, 9)
		s.LookAlone(20, proof.Apart, "b")
		hasReleased := end != seen
		if hasReleased { // both servers had its lease
			s.play(1, seen, first, 0, 0)
			s.play(1, end, first, 0, 0)
		}
		s.play(1, seen, next, 0, 0)
		s.Now += 10_000
		isWarned := slices.ContainsFunc(s.Conflicts().Rows, func(c binding.Conflict) bool { return c.Kind == binding.ClientKind })
		s.play(1, released, next, 0, 0)
		s.play(0, reloaded, first, 0, 10)
		if _, isStored := s.stored(first); isStored == hasReleased || isWarned == hasReleased {
			t.Errorf("the first client has released: %v. Operators were warned: %v. It has the lease: %v", hasReleased, isWarned, isStored)
		}
	}
}

// A server's clock is 20 s behind that of its agent, as with a database on another machine. Its partner is down. A client leaves, and the next
// one gets the prefix. Then the partner returns with the first lease, which is newer by stamp and by age.
func TestNextClientByAClockThatOnlyItsServerHas(t *testing.T) {
	for _, end := range []int{released, deleted} {
		s, first, next := newPairOfServers(), version{1, 1, 0}, version{2, 1, -10}
		s.play(0, reloaded, first, 0, 9)
		s.play(1, seen, first, 0, 0)
		s.LookAlone(10, proof.Apart, "b")
		s.play(1, end, first, 0, 0)
		s.play(1, seen, next, 0, 0)
		_, hasItAtOnce := s.stored(next)
		s.LookAlone(10, proof.Apart, "b")
		s.play(0, reloaded, first, 0, 10)
		// The answer is known to be wrong after a deletion, because the store must assume that the server's database may have been wiped.
		if _, keepsIt := s.stored(next); end == deleted {
			knownCase(t, hasItAtOnce || keepsIt, "after a deletion")
			s.wantAfterRenewal(t, next, 2)
			continue
		} else if !hasItAtOnce || !keepsIt {
			t.Errorf("after the end %d, the next client gets the lease: %v, and keeps it: %v", end, hasItAtOnce, keepsIt)
		}
		s.play(1, seen, first, 0, 0) // a synchronization goes by stamps, so both servers have the first lease now
		isOfNext := func(c binding.Conflict) bool { return slices.Equal(c.Lost.DUID, s.report(next, 0).Binding.DUID) }
		if rows := s.Conflicts().Rows; !slices.ContainsFunc(rows, isOfNext) {
			t.Errorf("after the end %d, operators are not warned of the next client: %+v", end, rows)
		}
	}
}

// A server deletes a lease that its partner still has. Then it reports the client before: as a late update, or by a clock that is behind.
func TestEndedLeaseDoesNotFollowADeletion(t *testing.T) {
	for _, second := range []int{-20, -25} {
		s, first, next := newPairOfServers(), version{1, 1, -20}, version{2, 1, -10}
		s.play(0, reloaded, first, 0, 9)
		s.play(0, released, first, 0, 0)
		s.play(0, seen, next, 0, 0)
		s.play(1, seen, next, 0, 0)
		s.play(1, deleted, next, 0, 0)
		s.play(1, seen, version{1, 1, second}, 0, 0)
		if _, isStored := s.stored(next); !isStored {
			t.Errorf("after a lease of second %d, the next client has lost the lease", second)
		}
	}
}

// In a split, two clients get the same prefix. The earlier lease is reported last, so it loses at once and is not stored as the answer. The earlier lease must
// become the answer when the later client releases the prefix.
func TestLateLoserOfASplitOutlivesTheWinner(t *testing.T) {
	for _, second := range []int{10, -10} {
		s, first, next := newPairOfServers(), version{1, 1, second}, version{2, 1, 20}
		s.play(0, reloaded, version{}, 0, 9)
		s.LookAlone(20, proof.Apart, "a", "b")
		s.play(1, seen, next, 0, 0)
		s.play(0, seen, first, 0, 0)
		s.LookAlone(10, proof.Apart, "a", "b")
		s.play(1, released, next, 0, 0)
		s.play(0, listed, first, 0, 0)
		if _, isStored := s.stored(first); !isStored {
			t.Errorf("the first client lacks its lease of second %d", second)
		}
	}
}

// In a split, two clients get the same prefix, and the later client releases it. When the pair heals, that released lease overwrites the lease of the
// first client. The first client still uses the prefix, so it must keep its lease.
func TestLoserKeepsItsRouteAfterBothLeasesOfASplit(t *testing.T) {
	s, first, next := newPairOfServers(), version{1, 1, 0}, version{2, 1, 20}
	s.play(0, reloaded, first, 0, 9)
	s.LookAlone(20, proof.Apart, "a", "b")
	s.play(1, seen, next, 0, 0)
	s.play(1, released, next, 0, 0)
	s.play(0, released, next, 0, 0)
	if _, isStored := s.stored(first); !isStored {
		t.Error("the first client has no lease")
	}
}
