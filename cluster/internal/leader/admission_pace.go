package leader

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/routine"
)

// Limits of a lane, in changes.
const (
	leastLimit = 1 << 10
	firstLimit = 8 << 10  // until the nodes' speed is measured
	mostLimit  = 64 << 10 // about two full writes of the log; more would only queue before a slow disk
)

const (
	wantedLag    = 200 * time.Millisecond // from the commit of an entry until it is applied
	longestLag   = time.Second            // the same, however slow the disks are
	paceInterval = 25 * time.Millisecond
	calmAfter    = 2 * time.Second // with little work for this long, the leader stops measuring
)

// paceFeeders fits the limit of admission to the speed of the nodes whenever feeders have to wait, until ctx ends.
func (t *term) paceFeeders(ctx context.Context) {
	defer close(t.admission.ended)
	voters := newVoterProgress(t.survey.Describe)
	defer voters.asking.Wait()
	for {
		select {
		case <-t.admission.crowded:
			t.paceUntilCalm(ctx, voters)
		case <-ctx.Done():
			return
		}
	}
}

func (t *term) paceUntilCalm(ctx context.Context, voters *voterProgress) {
	r, p := t.replica.Raft(), pace{limit: firstLimit}
	for busyAt := t.replica.Instant(); t.replica.Instant()-busyAt < calmAfter; {
		members := t.replica.Members()
		voters.ask(ctx, members, t.replica.ID())
		if !routine.Pause(ctx, paceInterval) {
			return
		}
		now := position{at: t.replica.Instant(), stored: r.LastIndex(), committed: r.CommitIndex(), applied: t.sm.Applied()}
		now.byMajority = voters.appliedByMajority(members, now.applied)
		load := t.admission.advance(now.byMajority, p.limit)
		p.observe(now, load)
		if load.waits || load.used >= firstLimit/2 {
			busyAt = now.at
		}
	}
	t.admission.advance(0, firstLimit) // the next changes may cost more, or the machine may be busier
}

// position is how far the log had come at an instant.
type position struct {
	at                                     time.Duration
	stored, committed, applied, byMajority uint64
}

// pace finds the limit at which committed entries wait for about wantedLag. It measures that wait, because the cost of a change depends on the
// change, the store and the machine. The time before the commit does not count against the limit: slow disks need more in flight, not less.
type pace struct {
	limit int
	past  []position // those with an entry that no majority has applied
	round paceRound
}

// paceRound lasts until as many changes were applied as the limit allows at once. Its times are the longest that were seen.
type paceRound struct {
	freed                  int
	waited                 bool
	replication            time.Duration // from the leader's disk to the commit
	leaderLag, majorityLag time.Duration // from the commit
}

// maxPast bounds pace.past while the nodes apply nothing.
const maxPast = 1024

// observe takes a measurement, and corrects the limit at the end of a round.
func (p *pace) observe(now position, l load) {
	r := &p.round
	p.past = slices.DeleteFunc(p.past, func(then position) bool { return then.stored <= now.byMajority })
	for _, then := range p.past {
		age := now.at - then.at
		if then.stored > now.committed {
			r.replication = max(r.replication, age)
		}
		if then.committed > now.applied {
			r.leaderLag = max(r.leaderLag, age)
		}
		if then.committed > now.byMajority {
			r.majorityLag = max(r.majorityLag, age)
		}
	}
	if len(p.past) < maxPast {
		p.past = append(p.past, now)
	}
	r.freed += l.freed
	r.waited = r.waited || l.waits
	if r.freed >= p.limit {
		p.limit = min(max(int(float64(p.limit)*r.correction()), leastLimit), mostLimit)
		p.round = paceRound{}
	}
}

// correction returns the factor for the limit.
func (r *paceRound) correction() float64 {
	lag := max(r.leaderLag, r.majorityLag-r.replication, paceInterval) // followers hear of a commit as slowly as of an entry
	wanted := min(wantedLag+r.replication, longestLag)                 // a slow disk commits at once all that came during its last write
	factor := math.Sqrt(float64(wanted) / float64(lag))                // only half the way: a correction shows a round later
	if !r.waited {
		return min(factor, 1) // a limit that was not reached is not proven
	}
	return min(factor, 2)
}
