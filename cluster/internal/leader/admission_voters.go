package leader

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/survey"
)

// voterProgress knows how far the other voters have applied the log. Raft knows only what they have stored. One goroutine uses it.
type voterProgress struct {
	describe func(context.Context, contract.Member) (contract.Description, error)
	voters   map[string]*voter // by id
	asking   sync.WaitGroup
}

type voter struct {
	asked   atomic.Bool // a question is under way
	silent  atomic.Bool // the last one failed
	applied atomic.Uint64
}

func newVoterProgress(describe func(context.Context, contract.Member) (contract.Description, error)) *voterProgress {
	return &voterProgress{describe: describe, voters: map[string]*voter{}}
}

// ask sends a question to each other voter that has none under way. It waits for no answer, so a frozen voter delays nothing.
func (p *voterProgress) ask(ctx context.Context, members []contract.Member, ownID string) {
	for _, m := range members {
		if !m.Voter || m.ID == ownID {
			continue
		}
		if p.voters[m.ID] == nil {
			p.voters[m.ID] = new(voter)
		}
		v := p.voters[m.ID]
		if v.asked.Swap(true) {
			continue
		}
		p.asking.Go(func() {
			defer v.asked.Store(false)
			ctx, cancel := context.WithTimeout(ctx, survey.Timeout)
			defer cancel()
			d, err := p.describe(ctx, m)
			if err == nil {
				v.applied.Store(d.AppliedIndex)
			}
			v.silent.Store(err != nil)
		})
	}
}

// appliedByMajority returns the index that the leader, which is at own, and a majority with it have applied. If too few voters answer, those
// that do decide: a closed gRPC port must not stop what Raft can still commit.
func (p *voterProgress) appliedByMajority(members []contract.Member, own uint64) uint64 {
	voters, applied := 0, []uint64{own}
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		if v := p.voters[m.ID]; v != nil && !v.silent.Load() {
			applied = append(applied, min(v.applied.Load(), own))
		}
	}
	slices.Sort(applied)
	return applied[max(len(applied)-(voters/2+1), 0)]
}
