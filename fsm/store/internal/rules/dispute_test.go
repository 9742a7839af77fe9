package rules_test

import "testing"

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
