package rules_test

import (
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

func TestWhoIsListedAfterASplit(t *testing.T) {
	type report struct {
		server, way int
		version
	}
	const a, b = 0, 1
	loser, winner := version{1, 1, -60}, version{2, 1, -5}
	for name, tc := range map[string]struct {
		reports []report
		listed  int
	}{
		"the sync overwrites the loser": {[]report{{a, seen, loser}, {b, seen, winner}, {a, seen, winner}, {a, listed, winner}}, 1},
		"then the winner leaves":        {[]report{{a, seen, loser}, {b, seen, winner}, {a, seen, winner}, {b, released, winner}, {a, released, winner}}, 0},
		"the loser leaves":              {[]report{{a, seen, loser}, {b, seen, winner}, {a, released, loser}}, 0},
		"an agent only comes late":      {[]report{{b, seen, winner}, {a, seen, loser}, {a, deleted, loser}, {a, seen, winner}}, 0},
		"a server has missed a release": {[]report{{b, seen, loser}, {b, released, loser}, {b, seen, winner}, {a, reloaded, loser}, {a, seen, winner}}, 0},
	} {
		s := newPairOfServers()
		s.LookAlone(1, proof.Apart, "a", "b")
		for _, r := range tc.reports {
			s.play(r.server, r.way, r.version, 0, 10)
			s.Now += 1000
		}
		if s.LookAfter(10_000, "a", "b"); len(s.Conflicts().Rows) != tc.listed {
			t.Errorf("%s: the list has %+v", name, s.Conflicts().Rows)
		}
		if s.LookAfter(binding.Time(s.valid) * 1000); len(s.Conflicts().Rows) > 0 {
			t.Errorf("%s: after the leases have run out, it has %+v", name, s.Conflicts().Rows)
		}
	}
}

// A contest would end the bulk answers of the former client's relay with an error.
func TestRestoredLeaseThatWasReleasedIsNoContest(t *testing.T) {
	s, a, b := storetest.NewPair()
	s.SetLevel(level.Max)
	former := storetest.Host4("192.0.2.7", 1, s.Now)
	s.Now += 10_000
	for _, c := range []binding.Change{former, s.EndOf(former, binding.Released), storetest.Host4("192.0.2.7", 2, s.Now+1000)} {
		s.Send("x", a.Epoch, c)
		s.Send("x", b.Epoch, c)
		s.Now += 1000
	}
	s.State("x", storetest.Run(a.Agent, 10), storetest.PairPool(), former)
	s.State("x", storetest.Run(b.Agent, 11), storetest.PairPool(), former)
	if n := s.Status("x").Contested; n != 0 {
		t.Errorf("%d contests", n)
	}
}

// In a split, two clients get the same prefix. When the pair heals, the winner's lease overwrites the loser's. Then the loser gets another prefix, and the
// winner releases the first one. If the loser's new prefix has the same IAID, the loser does not get the first prefix back. With another IAID, it does.
func TestLoserThatGetsAnotherPrefixDoesNotComeBack(t *testing.T) {
	for iaid, hasMovedOn := range map[uint32]bool{1: true, 2: false} {
		s, loser, winner := newPairOfServers(), version{1, 1, 5}, version{2, 1, 10}
		s.LookAlone(10, proof.Apart, "a", "b")
		lost := s.report(loser, 0)
		lost.Binding.IAID = 1
		s.send(0, lost)
		s.play(1, seen, winner, 0, 0)
		s.play(0, seen, winner, 0, 0)
		s.LookAfter(10_000, "a", "b")
		next := s.report(version{1, 1, 20}, 0)
		next.Binding.Prefix, next.Binding.IAID = storetest.Delegated(2), iaid
		s.send(0, next)
		s.LookAfter(1000, "a", "b")
		isWarned := len(s.Conflicts().Rows) > 0
		s.play(0, released, winner, 0, 0)
		s.play(1, released, winner, 0, 0)
		if _, isBack := s.Active(1); isBack == hasMovedOn || isWarned == hasMovedOn {
			t.Errorf("IAID %d: operators are still warned: %v. The loser has its former prefix: %v", iaid, isWarned, isBack)
		}
	}
}

// A lease is deleted moments after it was granted. An operator then loads an old dump with that lease into the database, and afterwards the right dump.
// The right dump must end the lease again.
func TestRightDataEndsWhatOldDataHasBroughtBack(t *testing.T) {
	for _, isGivenAway := range []bool{false, true} {
		s, first, next := newServers(2, true), version{1, 1, 0}, version{}
		both := func(way int, v version, run uint64) {
			for server := range 2 {
				if run != 0 {
					s.runs[server].Memory = run
				}
				s.play(server, way, v, 0, 0)
			}
		}
		both(seen, first, 0)
		if both(deleted, first, 0); isGivenAway {
			s.Now += 3000
			next = version{2, 1, 3}
			both(seen, next, 0)
		}
		s.Now += 10_000
		both(listed, first, 20)
		s.Now += 10_000
		both(listed, next, 21)
		if _, isBack := s.stored(first); isBack || len(s.Conflicts().Rows) > 0 {
			t.Errorf("given away: %v. The first client has the lease: %v. The conflicts are %+v", isGivenAway, isBack, s.Conflicts().Rows)
		}
	}
}
