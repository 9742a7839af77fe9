package source_test

import (
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

func TestANewNameConcernsOnlyItsHost(t *testing.T) {
	s := storetest.NewProving()
	s.SetLevel(level.Outages)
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
