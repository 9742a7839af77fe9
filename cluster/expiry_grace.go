package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/notfresh"
)

// A restored or recovered state may have leases that another client has by now. So its leader waits briefly for the agents of all sources.
//
// Below fsm.AwaitLevel, which is during an upgrade, the log cannot say that single sources are awaited (outage.go). There the leader also waits
// after an outage, for sources whose leases cannot be overdue: below format level 10, past the grace time, or if a program feeds them that is
// no agent. Clients have renewed most of the leases that have run out, but the feeders could not report that. If
// the new leader ended these leases, relays would withdraw the routes of customers who are online. So it first waits until the feeders have
// reported the renewals (the "news" of AwaitsNews). Until then it ends no lease and confirms no read, so no node answers relays. That is worth
// it only for leases that may have been renewed: see store.View.Overdue.

// agentsInterval is how often the leader looks whether the agents have caught up.
const agentsInterval = 500 * time.Millisecond

// awaitRevived is how long the leader of a restored cluster waits for an agent if none of its source's leases has run out.
const awaitRevived = agentsConnect

// agentsReturn is the time within which running agents connect to a new leader. A lease that runs out within this time is treated as already
// run out. The leader does not keep relays waiting for leases that run out later.
const agentsReturn = 30 * time.Second

// endedWithin is how soon a busy leader ends a lease that has run out, if it does not wait for agents.
const endedWithin = 10 * time.Second

// overdue is the state of a leader's wait for agents, after leases ran out while there was no leader.
type overdue struct {
	began    time.Duration            // when this leader knew the cluster time
	now      binding.Time             // the cluster time then; the newest log entry may be from before the outage
	last     binding.Time             // when a leader last ended the leases that had run out
	revived  map[string]uint64        // leases by source, if the state was restored or recovered and no leader has ended any since
	fed      map[string]binding.Time  // by source: when the cluster took its newest batch before the outage
	sources  string                   // the sources of the leases, for messages
	seen     map[string]time.Duration // by source: when an agent of it was connected last; only awaitAgents uses it
	absent   map[string]time.Duration // by source: how long the leader had waited when it last had no agent; only awaitAgents uses it
	ranOut   bool                     // false: the leader waits only because the state was restored or recovered
	reported map[string]bool          // by source: whether its agents have reported everything; only awaitAgents uses it
}

// String describes why the leader waits, for log messages and errors.
func (o *overdue) String() string {
	if o.cause() == notfresh.Restored {
		return "the leases of " + o.sources + " may be old, because the cluster was restored or recovered; their agents have not reported everything yet"
	}
	return "leases of " + o.sources + " ran out while there was no leader; their agents may not have reported all renewals yet"
}

// cause returns why the leader waits for the agents.
func (o *overdue) cause() notfresh.Cause {
	if len(o.revived) > 0 {
		return notfresh.Restored
	}
	return notfresh.Outage
}

// beginTime is called when a new leader knows the cluster time, before any other code uses it. It finds out whether leases ran out while there
// was no leader, or will run out before the agents have connected. After a short election the leader need not wait, because clients renew
// their leases long before they run out. The term of a leader that only waited, and ended no leases, counts as time without a leader.
func (n *Node) beginTime(now binding.Time) {
	if n.deps.Feeds == nil {
		return
	}
	o := &overdue{began: n.instant(), now: now, revived: n.revived(), fed: n.newestBatches(),
		seen: map[string]time.Duration{}, absent: map[string]time.Duration{}, reported: map[string]bool{}}
	if len(o.revived) == 0 && n.sm.Level() >= fsm.AwaitLevel {
		n.noteOutage(now)
		return
	}
	o.last = n.lastEnded()
	by := o.left()
	if now.Sub(o.last) >= n.cfg.OutageGap {
		by = now.Add(min(n.cfg.AwaitAgents, agentsReturn))
	}
	ranOut := n.overdueLeases(by, o)
	if leases := o.all(ranOut); len(leases) > 0 {
		o.sources, o.ranOut = nameSome(leases), len(ranOut) > 0
		n.overdue.Store(o)
		n.log.Warn("no node answers relays until the agents of some sources have reported everything", "because", o.String(), "leases", sum(leases), "for_agents_to_connect", n.patience(o.ranOut), "then_at_most", n.cfg.AwaitNews)
	}
}

// lastEnded returns when a leader last ended the leases that had run out. Not every state machine knows it.
func (n *Node) lastEnded() binding.Time {
	if m, ok := n.sm.(expiryClock); ok && m.Ended() != 0 {
		return m.Ended()
	}
	return n.sm.Clock()
}

// left returns the time up to which the previous leader should have ended all expired leases.
func (o *overdue) left() binding.Time { return o.last.Add(-endedWithin) }

// renewed returns until when the cluster knew which leases of a source were renewed: its agent may have failed before the cluster.
func (o *overdue) renewed(source string) binding.Time { return min(o.last, o.fed[source]) }

// overdueLeases counts the leases that have run out, of the sources whose leases the store does not keep as overdue.
func (n *Node) overdueLeases(by binding.Time, o *overdue) map[string]uint64 {
	v := n.sm.View()
	defer v.Release()
	ranOut := v.Overdue(by, o.left(), o.renewed)
	if v.Grace() == 0 {
		return ranOut
	}
	waits := v.Overdue(by.Add(-v.Grace()), o.left().Add(-v.Grace()), o.renewed) // the outage has lasted longer than the grace time
	for _, s := range n.sources() {
		switch status, _ := v.Completeness(s.Name); {
		case status.Expected:
		case isFedByProgram(s, status) && ranOut[s.Name] > 0:
			waits[s.Name] = ranOut[s.Name]
		default:
			delete(waits, s.Name)
		}
	}
	return waits
}

// all returns the leases for whose sources the leader waits, by source: those that have run out, and all of a revived source.
func (o *overdue) all(ranOut map[string]uint64) map[string]uint64 {
	out := maps.Clone(ranOut)
	for source, n := range o.revived {
		out[source] = max(out[source], n)
	}
	return out
}

// AwaitsNews reports whether this node is a leader that must not end leases yet. There are two reasons: the leader does not know cluster time
// yet, or, after an outage, agents may still have lease renewals (the "news") to report. While AwaitsNews returns true, the caller must not
// propose ticks that end leases.
func (n *Node) AwaitsNews() bool {
	return n.clockOpen.Load() || n.outageEnd.Load() != 0 || n.overdue.Load() != nil
}

// AwaitsAgents reports whether this node, as the leader, is still waiting for agents to connect and report lease renewals after an outage. It
// returns false once the timeout for connecting has expired.
func (n *Node) AwaitsAgents() bool {
	o := n.overdue.Load()
	return o != nil && n.instant()-o.began < n.patience(o.ranOut) || n.awaitsPrograms()
}

// patience returns how long the leader waits for an agent to connect. The wait is long only if leases would end without the agent.
func (n *Node) patience(ranOut bool) time.Duration {
	if ranOut {
		return n.cfg.AwaitAgents
	}
	return min(n.cfg.AwaitAgents, awaitRevived)
}

// maintainLimit is how many entries of the store a tick of the leader may expire, sweep or prune now.
func (n *Node) maintainLimit() uint32 {
	if n.AwaitsNews() {
		return 0
	}
	return n.cfg.MaintainLimit
}

// awaitAgents waits until the agents have reported which leases were renewed while there was no leader. Then it ends the leases that nobody
// has renewed, and lets the nodes answer.
func (n *Node) awaitAgents(ctx context.Context) {
	o := n.overdue.Load()
	if o == nil {
		return
	}
	why := ""
	for why == "" {
		if n.instant()-time.Duration(n.proposer.last.Load()) >= n.cfg.TickInterval {
			n.tick(ctx)
		}
		if why = n.agentsReported(o); why == "" && !pause(ctx, agentsInterval) {
			return
		}
	}
	ended := uint64(0)
	for more := true; more; {
		r, err := n.proposeAndWait(ctx, fsm.AppendTick(nil, n.cfg.MaintainLimit))
		if err != nil {
			if !pause(ctx, retryPause) {
				return
			}
			continue
		}
		n.ticked(ctx, r)
		ended, more = ended+r.Counts.Expired, r.Counts.Expired+r.Counts.Pruned >= uint64(n.cfg.MaintainLimit) // not r.More: sweeps can take minutes
	}
	n.overdue.Store(nil)
	n.changed.notify()
	n.log.Info("nodes answer relays again; the leases that nobody renewed have ended", "because", why, "leases_ended", ended, "waited", (n.instant() - o.began).Round(time.Millisecond))
}

// agentsReported returns why the leader need not wait any longer; empty: it must still wait. Each source has limits of its own: if its agent
// never connects again, the leader mostly waits only for AwaitAgents.
func (n *Node) agentsReported(o *overdue) string {
	now, clock := n.instant(), n.sm.Clock()
	ranOut, batches := n.overdueLeases(max(o.now, clock).Add(min(n.cfg.AwaitAgents, agentsReturn)), o), n.newestBatches()
	waited, waits := now-o.began, false
	gone, slow := map[string]uint64{}, map[string]uint64{}
	for source, count := range o.all(ranOut) {
		connected, current := n.deps.Feeds(source)
		if connected {
			o.seen[source] = now
		} else {
			o.absent[source] = waited // an agent that connects late has not been silent until then
		}
		o.reported[source] = o.reported[source] || current
		switch {
		case o.reported[source]:
		case now-max(o.began, o.seen[source]) >= n.patience(ranOut[source] > 0):
			gone[source] = count
		case waited < n.patience(ranOut[source] > 0): // the other agent of a pair may still connect
			waits = true
		case waited-min(o.absent[source], n.cfg.AwaitAgents) >= n.cfg.AwaitNews, min(waited-o.absent[source], clock.Sub(batches[source])) >= n.cfg.AwaitBatch: // an agent that still sends may have millions of leases
			slow[source] = count
		default:
			waits = true
		}
	}
	switch {
	case waits:
		return ""
	case len(slow) > 0:
		return "these sources' agents did not report everything in time: " + nameSome(slow)
	case len(gone) > 0:
		return "no agent has connected for these sources: " + nameSome(gone)
	}
	return "the agents have reported everything"
}

// sources returns what the state machine knows of the sources. Not every state machine knows it.
func (n *Node) sources() []fsm.SourceState {
	if m, ok := n.sm.(sourceLister); ok {
		return m.Sources()
	}
	return nil
}

// newestBatches returns when each source sent its newest batch, by cluster time.
func (n *Node) newestBatches() map[string]binding.Time {
	out := map[string]binding.Time{}
	for _, s := range n.sources() {
		out[s.Name] = s.LastBatch
	}
	return out
}

// revived returns how many leases each source has, if the state was restored or recovered and no leader has waited for the agents since.
func (n *Node) revived() map[string]uint64 {
	v := n.sm.View()
	defer v.Release()
	if n.lastEnded() >= v.HistorySince() {
		return nil
	}
	out := map[string]uint64{} // fsm.FSM.Succeed starts the history after the newest end of a lease
	for _, s := range n.sources() {
		if s.Bindings > 0 {
			out[s.Name] = s.Bindings
		}
	}
	return out
}

// namedSources is how many sources a message names at most: there may be hundreds.
const namedSources = 5

// nameSome lists the names of at most namedSources sources, for a message.
func nameSome(leases map[string]uint64) string {
	names := slices.Sorted(maps.Keys(leases))
	if more := len(names) - namedSources; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:namedSources], ", "), more)
	}
	return strings.Join(names, ", ")
}

func sum(leases map[string]uint64) (all uint64) {
	for _, n := range leases {
		all += n
	}
	return all
}
