package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// While there is no leader, feeders keep their new leases and renewals. The next leader writes into the log which sources it awaits, and takes
// each off that list when its feeders have delivered, or have not come. No lease of an awaited source ends by the clock. Other sources go on
// as usual. This needs fsm.AwaitLevel.

// shortestOutage is the time without a leader after which agents pause between their attempts. An ordinary election is shorter.
const shortestOutage = 3 * time.Second

// agentsConnect is the time within which a running agent finds a new leader. Each unreachable address of a node costs it 4 s.
const agentsConnect = 15 * time.Second

// ExpectsLeases reports whether feeders are about to deliver IPv6 leases that the view lacks, because an outage has just ended. It is true for
// at most Config.ReadHold, so that a dead agent costs no more.
func (n *Node) ExpectsLeases(v binding.View) bool {
	stored, ok := v.(*store.View)
	if !ok {
		return false
	}
	since := stored.AwaitsIPv6Since()
	return since != 0 && n.Now().Sub(since) < n.cfg.ReadHold
}

// noteOutage is called when a new leader knows the cluster time. After an outage the leader then ends no lease and confirms no read until
// followOutage has written whom it awaits.
func (n *Node) noteOutage(now binding.Time) {
	restarted := n.carriedTime() == 0 // wrong wall clocks may hide the gap
	if (restarted || now.Sub(n.lastEnded()) >= shortestOutage) && len(n.sourcesToAwait(now)) > 0 {
		n.outageEnd.Store(int64(now))
	}
}

// followOutage keeps the list of awaited sources until it is empty, or ctx ends. It continues the list of the leader before.
func (n *Node) followOutage(ctx context.Context) {
	busy := map[string]binding.Time{}
	for n.deps.Feeds != nil {
		if !n.clockOpen.Load() && !n.reviewAwaited(ctx, busy) || !pause(ctx, retryPause) {
			return
		}
	}
}

// reviewAwaited proposes the list of awaited sources if it has changed. It returns false if nothing is left to do.
func (n *Node) reviewAwaited(ctx context.Context, busy map[string]binding.Time) bool {
	v := n.sm.View()
	since, before := v.Awaited()
	awaited := slices.DeleteFunc(slices.Clone(before), func(number uint16) bool { return !n.stillAwaits(v, v.SourceName(number), since, busy) })
	v.Release()
	if end := binding.Time(n.outageEnd.Load()); end != 0 {
		since, awaited = end, n.sourcesToAwait(end)
	} else if len(awaited) == len(before) {
		return len(awaited) > 0
	}
	if _, err := n.proposeAndWait(ctx, fsm.AppendAwait(nil, since, awaited)); err != nil {
		n.log.Debug("cannot commit which sources are awaited; retrying", "error", err)
	} else if n.outageEnd.Swap(0) != 0 {
		n.changed.notify()
		n.log.Info("the cluster has had no leader; no lease of a source ends until its feeders have had time to report", "sources", len(awaited))
	}
	return true
}

// sourcesToAwait returns the numbers of the sources whose feeders may have kept something during the outage that ends now.
func (n *Node) sourcesToAwait(now binding.Time) []uint16 {
	v := n.sm.View()
	defer v.Release()
	_, awaited := v.Awaited()
	long := now.Sub(n.lastEnded()) >= n.cfg.OutageGap // otherwise no lease has run out unseen: clients renew long before the end
	mayHaveKept := map[string]bool{}
	for _, s := range n.sources() {
		status, _ := v.Completeness(s.Name)
		mayHaveKept[s.Name] = status.Expected || long && s.Bindings > 0 && isFedByProgram(s, status)
	}
	for _, s := range v.Sources() {
		if mayHaveKept[s.Name] && !slices.Contains(awaited, s.Number) {
			awaited = append(awaited, s.Number)
		}
	}
	return awaited
}

// isFedByProgram reports whether a source's feeder is neither an agent nor a command. It may keep running, but proves nothing.
func isFedByProgram(s fsm.SourceState, status proof.Status) bool {
	return !hasAgent(status) && slices.ContainsFunc(s.Epochs, func(e fsm.EpochState) bool { return !ingestv1.OfCommand(e.Epoch) && !ingestv1.OfAgent(e.Epoch) })
}

// hasAgent reports whether a source has an agent, even one in maintenance.
func hasAgent(status proof.Status) bool {
	return slices.ContainsFunc(status.Agents, func(a proof.Agent) bool { return a.Runs })
}

// stillAwaits reports whether an awaited source stays on the list. An absent agent gets little time, because its leases have the grace time.
// busy has when each source was last seen delivering, so that its feeder has time to connect again.
func (n *Node) stillAwaits(v *store.View, source string, since binding.Time, busy map[string]binding.Time) bool {
	now := n.Now()
	status, _ := v.Completeness(source)
	connected, delivered := n.deps.Feeds(source)
	if connected && !delivered {
		busy[source] = now
	}
	toConnect := n.cfg.AwaitAgents
	if hasAgent(status) {
		delivered, toConnect = !status.Expected || status.Complete >= since, max(agentsConnect, n.cfg.ReadHold)
	}
	return !delivered && now.Sub(max(since, busy[source])) < toConnect && now.Sub(since) < toConnect+n.cfg.AwaitNews
}

// awaitsPrograms reports whether feeders of awaited sources still have time to connect.
func (n *Node) awaitsPrograms() bool {
	v := n.sm.View()
	defer v.Release()
	since, awaited := v.Awaited()
	return n.Now().Sub(since) < n.cfg.AwaitAgents && slices.ContainsFunc(awaited, func(number uint16) bool {
		status, _ := v.Completeness(v.SourceName(number))
		return !hasAgent(status)
	})
}
