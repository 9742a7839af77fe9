package source_test

import (
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

func TestANewNameConcernsOnlyItsHost(t *testing.T) {
	s := storetest.NewDriver()
	for i, host := range []string{"east", "west", "east"} {
		run := storetest.Run(fmt.Sprint("server", i), uint64(i+1))
		run.Host = host
		s.State("x", run, storetest.PairPool(), storetest.Host4(storetest.PairAddress, 1, s.Now))
		s.LookAfter(0, run.Agent)
	}
	if all := s.Status("x").Agents; !all[0].MayBeRenamed || all[1].MayBeRenamed {
		t.Errorf("only server0 may have got a new name: %+v", all)
	}
}

func TestAResyncWithoutANameLeavesNoAgent(t *testing.T) {
	for name, tc := range map[string]struct {
		ipv4, looks bool
		agents      int
	}{"proposed at an older level": {agents: 1}, "the agent has no name": {looks: true, agents: 2}, "DHCPv4": {ipv4: true, agents: 2}} {
		t.Run(name, func(t *testing.T) {
			s := storetest.NewDriver()
			if tc.ipv4 {
				s.State("x", storetest.Run("", 1), storetest.PairPool())
			} else {
				s.State6("x", storetest.Run("", 1), storetest.Grant6(1, s.Now))
			}
			if tc.looks {
				s.Looked("x", "", proof.None)
			}
			s.Restart(t)
			s.Now += 1000
			s.Looked("x", "a", proof.None)
			if got := s.Status("x"); len(got.Agents) != tc.agents || (got.Complete == s.Now) != (tc.agents == 1) {
				t.Errorf("at %d: complete up to %d with the agents %+v, want %d of them", s.Now, got.Complete, got.Agents, tc.agents)
			}
			if _, active := s.Active(1); !tc.ipv4 && !active {
				t.Error("the lease of that resync has ended")
			}
		})
	}
}
