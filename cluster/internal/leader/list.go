package leader

import (
	"context"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// While there is no leader, feeders keep their new leases and renewals. The next leader writes into the log a list of the sources that it
// awaits, and takes each off when its feeders have delivered, or have not come. No lease of a listed source ends by the clock. Other sources go
// on as usual, and so do reads.

// agentsConnect is the time within which a running agent finds a new leader. Each unreachable address of a node costs it 4 s.
const agentsConnect = 15 * time.Second

// keepList keeps the list of awaited sources until it is empty, or ctx ends. It continues the list of the leader before.
func (t *term) keepList(ctx context.Context) {
	busy := map[string]binding.Time{}
	for t.feeders != nil {
		if t.awaits().what != theClock && !t.reviewList(ctx, busy) || !routine.Pause(ctx, routine.RetryPause) {
			return
		}
	}
}

// reviewList proposes the list of awaited sources if it has changed. It returns false if nothing is left to do.
func (t *term) reviewList(ctx context.Context, busy map[string]binding.Time) bool {
	v := t.sm.View()
	since, before := v.Awaited()
	listed := slices.DeleteFunc(slices.Clone(before), func(number uint16) bool { return !t.staysListed(v, v.SourceName(number), since, busy) })
	v.Release()
	a := t.awaits()
	if a.what == theList {
		since, listed = a.outageEnd, t.sources.toList(a.outageEnd)
	} else if len(listed) == len(before) {
		return len(listed) > 0
	}
	if _, err := t.commit(ctx, fsm.AppendAwait(nil, since, listed)); err != nil {
		t.log.Debug("cannot commit which sources are awaited; retrying", "error", err)
	} else if a.what == theList {
		t.endWait()
		t.log.Info("the cluster has had no leader; no lease of a source ends until its feeders have had time to report", "sources", len(listed))
	}
	return true
}

// staysListed reports whether an awaited source stays on the list. An absent agent gets little time, because its leases have the grace time.
// busy has when each source was last seen delivering, so that its feeder has time to connect again.
func (t *term) staysListed(v *store.View, source string, since binding.Time, busy map[string]binding.Time) bool {
	now := t.time.Now()
	status, _ := v.Proofs(source)
	connected, delivered := t.feeds(source)
	if connected && !delivered {
		busy[source] = now
	}
	toConnect := t.cfg.AwaitAgents
	if hasAgent(status) {
		delivered, toConnect = !status.Expected || status.Complete >= since, max(agentsConnect, t.cfg.ReadHold)
	}
	return !delivered && now.Sub(max(since, busy[source])) < toConnect && now.Sub(since) < toConnect+t.cfg.AwaitNews
}

// toList returns the numbers of the sources whose feeders may have kept something during the outage that ends now.
func (s *sources) toList(now binding.Time) []uint16 {
	v := s.sm.View()
	defer v.Release()
	_, listed := v.Awaited()
	long := now.Sub(s.lastEnded()) >= s.cfg.OutageGap // otherwise no lease has run out unseen: clients renew long before the end
	mayHaveKept := map[string]bool{}
	for _, x := range s.sm.Sources() {
		status, _ := v.Proofs(x.Name)
		mayHaveKept[x.Name] = status.Expected || long && x.Bindings > 0 && isFedByProgram(x, status)
	}
	for _, x := range v.Sources() {
		if mayHaveKept[x.Name] && !slices.Contains(listed, x.Number) {
			listed = append(listed, x.Number)
		}
	}
	return listed
}

// listsPrograms reports whether the list has a source without an agent, whose feeder still has time to connect.
func (s *sources) listsPrograms(now binding.Time) bool {
	v := s.sm.View()
	defer v.Release()
	since, listed := v.Awaited()
	return now.Sub(since) < s.cfg.AwaitAgents && slices.ContainsFunc(listed, func(number uint16) bool {
		status, _ := v.Proofs(v.SourceName(number))
		return !hasAgent(status)
	})
}
