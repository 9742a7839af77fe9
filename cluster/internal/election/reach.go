package election

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/cluster/transport"
)

// Followers talk to each other only in an election. So a closed port, or a name with a wrong address, would show only when the leader is lost.

const (
	reachInterval = 3 * time.Second // between two rounds of probes; also the time limit of a probe
	reachMisses   = 3               // failed probes in a row, after which a voter is reported
)

// Unreached returns the ids of the voters that are alive by gossip, but have not answered the last probes of ProbeVoters.
func (v *Voter) Unreached() []string {
	if ids := v.unreached.Load(); ids != nil {
		return *ids
	}
	return nil
}

// ProbeVoters opens a new connection to each other voter again and again, and records the voters that it cannot reach.
func (v *Voter) ProbeVoters(ctx context.Context) {
	if v.replica.Prober() == nil {
		return
	}
	tick := time.NewTicker(reachInterval)
	defer tick.Stop()
	var misses map[string]int
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		// A voter that is down is left out, so that it is not reported when it has just started again.
		voters := slices.DeleteFunc(v.replica.Members(), func(m contract.Member) bool {
			return !m.Voter || m.ID == v.replica.ID() || m.Gossip != membership.Alive
		})
		reached := make([]bool, len(voters))
		var probing sync.WaitGroup
		for i, m := range voters {
			probing.Go(func() { reached[i] = v.reaches(ctx, m) })
		}
		probing.Wait()
		before := misses
		misses = map[string]int{}
		var unreached []string
		for i, m := range voters {
			if reached[i] {
				continue
			}
			if misses[m.ID] = before[m.ID] + 1; misses[m.ID] >= reachMisses {
				unreached = append(unreached, m.ID)
			}
		}
		v.unreached.Store(&unreached)
	}
}

// reaches reports whether a member answers a probe at its Raft port.
func (v *Voter) reaches(ctx context.Context, m contract.Member) (answered bool) {
	ctx, cancel := context.WithTimeout(ctx, reachInterval)
	defer cancel()
	_ = v.replica.Prober().Probe(ctx, raft.ServerID(m.ID), raft.ServerAddress(m.RaftAddress), reachInterval, func(transport.Status) { // it always ends with an error
		answered = true
		cancel()
	})
	return answered
}
