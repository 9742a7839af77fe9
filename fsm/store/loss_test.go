package store

import (
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

// TestDatabaseThatWasWipedUnseenKeepsItsLeases: the agents of a database keep its Memory when they restart, whatever was deleted meanwhile.
func TestDatabaseThatWasWipedUnseenKeepsItsLeases(t *testing.T) {
	for name, tc := range map[string]struct {
		database        uint64
		had, left, want int
	}{
		"most were deleted":        {7, 30, 4, 4},
		"nearly all were deleted":  {7, 30, 2, 30},
		"all were deleted":         {7, 3, 0, 3},
		"one customer was deleted": {7, 2, 0, 0},
		"no database":              {0, 30, 0, 0},
	} {
		s, epoch := newProving(), uint64(0)
		s.SetLevel(pairLevel)
		var leases []binding.Change
		for i := range tc.had {
			leases = append(leases, grant6(1+i, s.now))
		}
		restartAgent := func(agent string, leases []binding.Change) {
			epoch++
			st := run(agent, epoch)
			st.Memory = 99
			s.state6("x", st, leases...)
			s.now += 1000
			s.Complete(s.index+1, s.now, []proof.Record{{Source: 1, Agent: agent, Complete: s.now, Partner: proof.Shared, Database: tc.database, Runs: true}})
			s.settle()
		}
		restartAgent("a", leases)
		restartAgent("b", leases)
		for _, agent := range []string{"a", "a", "b"} {
			restartAgent(agent, leases[:tc.left])
		}
		s.wantLeases(t, name, uint64(tc.want))
	}
}

// TestNewestLeaseCountsAsMissing: a failover loses the leases of its last moments, and the operator decides by this number whether to forget them.
func TestNewestLeaseCountsAsMissing(t *testing.T) {
	s := newProving()
	s.SetLevel(pairLevel)
	kept, lost := grant6(1, s.now), grant6(2, s.now)
	s.state6("x", run("a", 1), kept, lost)
	s.Complete(s.index+1, s.now, []proof.Record{{Source: 1, Agent: "a", Complete: s.now, Partner: proof.Shared, Database: 7, Runs: true}})
	s.now += 1000
	s.state6("x", run("a", 2), kept)
	if got := s.Comparisons("x"); len(got) != 1 || got[0].Missing != 1 {
		t.Errorf("%+v, want one missing lease", got)
	}
}
