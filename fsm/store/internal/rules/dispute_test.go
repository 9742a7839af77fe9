package rules_test

import (
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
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
		"then the winner leaves":        {[]report{{a, seen, loser}, {b, seen, winner}, {a, seen, winner}, {b, vanished, winner}, {a, vanished, winner}}, 1},
		"the loser leaves":              {[]report{{a, seen, loser}, {b, seen, winner}, {a, vanished, loser}}, 0},
		"an agent only comes late":      {[]report{{b, seen, winner}, {a, seen, loser}, {a, deleted, loser}, {a, seen, winner}}, 0},
		"a server has missed a release": {[]report{{b, seen, loser}, {b, released, loser}, {b, seen, winner}, {a, reloaded, loser}, {a, seen, winner}}, 0},
	} {
		s := newPairOfServers()
		for _, r := range tc.reports {
			s.play(r.server, r.way, r.version, 0, 10)
			s.Now += 1000
		}
		if s.LookAfter(15 * 60_000); len(s.Conflicts().Rows) != tc.listed {
			t.Errorf("%s: while the finding lasts, the list has %+v", name, s.Conflicts().Rows)
		}
		if s.LookAfter(60_000); len(s.Conflicts().Rows) > 0 {
			t.Errorf("%s: afterwards it has %+v", name, s.Conflicts().Rows)
		}
	}
}

// The winner comes and goes at the partner, unseen. The healing pair stores its released lease over the loser's.
func TestWarningOfALoserWhoseWinnerWasNeverSeen(t *testing.T) {
	s := newPairOfServers()
	s.play(0, seen, version{1, 1, -60}, 0, 0)
	s.play(0, released, version{2, 1, -5}, 0, 0)
	s.play(0, listed, version{}, 0, 0)
	s.LookAfter(10_000, s.runs[0].Agent, s.runs[1].Agent)
	if rows := s.Conflicts().Rows; len(rows) != 1 || rows[0].Kind != binding.ClientKind {
		t.Errorf("the conflicts are %+v", rows)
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
