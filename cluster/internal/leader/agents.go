package leader

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
)

// A restored or recovered state may have leases that another client has by now, and lacks the renewals since it was saved. So its leader waits
// for the agents of all sources. Until then it ends no lease and confirms no read, so no node answers relays.

// agentsInterval is how often the leader looks whether the agents have caught up.
const agentsInterval = 500 * time.Millisecond

// awaitRevived is how long the leader of a restored cluster waits for an agent if none of its source's leases has run out.
const awaitRevived = agentsConnect

// agentsReturn is the time within which running agents connect to a new leader. A lease that runs out within this time is treated as already
// run out. The leader does not keep relays waiting for leases that run out later.
const agentsReturn = 30 * time.Second

// endedWithin is how soon a busy leader ends a lease that has run out, if it does not wait for agents.
const endedWithin = 10 * time.Second

// agentWait is a leader's wait for the agents of some sources.
type agentWait struct {
	sources   *sources
	began     time.Duration           // the instant at which the leader knew the time
	now       binding.Time            // that time
	lastEnded binding.Time            // see sources.lastEnded
	revived   map[string]uint64       // see sources.revived
	fed       map[string]binding.Time // when each source sent its last batch before this term
	ranOut    bool                    // whether leases would end without the agents
	leases    uint64                  // how many leases the wait is about
	why       string                  // for the log, errors and readiness

	// By source. Only verdict uses these.
	seen     map[string]time.Duration // the last instant at which an agent was connected
	absent   map[string]time.Duration // how long the leader had waited when the source last had no agent
	reported map[string]bool          // whether its agents have reported everything
}

// toAwaitOfAgents returns what a new leader waits for after a restore or a recovery: the agents of the sources in the map "revived". That map has the
// number of leases of each source. The leader also waits for the agents of sources whose leases have run out, or will run out before an agent can connect.
func (s *sources) toAwaitOfAgents(now binding.Time, at time.Duration, revived map[string]uint64) awaited {
	w := &agentWait{sources: s, began: at, now: now, lastEnded: s.lastEnded(), revived: revived, fed: s.newestBatches(),
		seen: map[string]time.Duration{}, absent: map[string]time.Duration{}, reported: map[string]bool{}}
	by := w.endedUpTo() // a short election costs no lease, because clients renew long before the end
	if now.Sub(w.lastEnded) >= s.cfg.OutageGap {
		by = now.Add(min(s.cfg.AwaitAgents, agentsReturn))
	}
	ranOut := w.endingBy(by)
	leases := w.withRevived(ranOut)
	w.ranOut, w.leases = len(ranOut) > 0, sum(leases)
	w.why = "the leases of " + nameSome(leases) + " may be old, because the cluster was restored or recovered; their agents have not reported everything yet"
	return awaited{what: theAgents, agents: w}
}

// endedUpTo returns the time up to which the previous leader should have ended all expired leases.
func (w *agentWait) endedUpTo() binding.Time { return w.lastEnded.Add(-endedWithin) }

// knownUpTo returns the time up to which the cluster has a source's renewals. That is at most its last batch, because its agent may have
// failed before the cluster did.
func (w *agentWait) knownUpTo(source string) binding.Time { return min(w.lastEnded, w.fed[source]) }

// endingBy counts, by source, the leases that ticks would end by the given time although their clients may have renewed them. A lease that
// the store keeps as overdue counts only when its grace time is over.
func (w *agentWait) endingBy(by binding.Time) map[string]uint64 {
	v := w.sources.sm.View()
	defer v.Release()
	ranOut := v.Overdue(by, w.endedUpTo(), w.knownUpTo)
	if v.Grace() == 0 {
		return ranOut
	}
	ending := v.Overdue(by.Add(-v.Grace()), w.endedUpTo().Add(-v.Grace()), w.knownUpTo)
	for _, x := range w.sources.sm.Sources() {
		switch status, _ := v.Proofs(x.Name); {
		case status.Expected:
		case isFedByProgram(x, status) && ranOut[x.Name] > 0:
			ending[x.Name] = ranOut[x.Name]
		default:
			delete(ending, x.Name)
		}
	}
	return ending
}

// withRevived adds all leases of the revived sources to a count of leases by source.
func (w *agentWait) withRevived(ranOut map[string]uint64) map[string]uint64 {
	out := maps.Clone(ranOut)
	for source, n := range w.revived {
		out[source] = max(out[source], n)
	}
	return out
}

// toConnect returns how long an agent may take to connect. That is long only if leases would end without the agent.
func (w *agentWait) toConnect(ranOut bool) time.Duration {
	if ranOut {
		return w.sources.cfg.AwaitAgents
	}
	return min(w.sources.cfg.AwaitAgents, awaitRevived)
}

// verdict returns why the wait is over at the instant now, or "" if it goes on. Each source has its own time limits, so one whose agent never
// returns does not use up the time of the others.
func (w *agentWait) verdict(now time.Duration, feeds func(source string) (connected, current bool)) string {
	cfg, clock := &w.sources.cfg, w.sources.sm.Clock()
	ranOut, batches := w.endingBy(max(w.now, clock).Add(min(cfg.AwaitAgents, agentsReturn))), w.sources.newestBatches()
	waited, waits := now-w.began, false
	gone, slow := map[string]uint64{}, map[string]uint64{}
	for source, count := range w.withRevived(ranOut) {
		connected, current := feeds(source)
		if connected {
			w.seen[source] = now
		} else {
			w.absent[source] = waited // an agent that connects late has not been silent until then
		}
		w.reported[source] = w.reported[source] || current
		switch {
		case w.reported[source]:
		case now-max(w.began, w.seen[source]) >= w.toConnect(ranOut[source] > 0):
			gone[source] = count
		case waited < w.toConnect(ranOut[source] > 0): // the other agent of a pair may still connect
			waits = true
		case waited-min(w.absent[source], cfg.AwaitAgents) >= cfg.AwaitNews, min(waited-w.absent[source], clock.Sub(batches[source])) >= cfg.AwaitBatch: // an agent that still sends may have millions of leases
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

// awaitAgents returns when the term no longer waits for agents. Before it lets the nodes answer, it ends the leases that nobody has renewed.
func (t *term) awaitAgents(ctx context.Context) {
	w := t.awaits().agents
	if w == nil {
		return
	}
	why := ""
	for why == "" {
		if t.idleFor() >= t.cfg.TickInterval {
			t.tick(ctx)
		}
		if why = w.verdict(t.replica.Instant(), t.feeds); why == "" && !routine.Pause(ctx, agentsInterval) {
			return
		}
	}
	ended := uint64(0)
	for more := true; more; {
		r, err := t.commit(ctx, fsm.AppendTick(nil, t.cfg.MaintainLimit))
		if err != nil {
			if !routine.Pause(ctx, routine.RetryPause) {
				return
			}
			continue
		}
		t.clock.Ticked(ctx, r)
		ended, more = ended+r.Counts.Expired, r.Counts.Expired+r.Counts.Pruned >= uint64(t.cfg.MaintainLimit) // not r.More: sweeps can take minutes
	}
	t.endWait()
	t.log.Info("nodes answer relays again; the leases that nobody renewed have ended", "because", why, "leases_ended", ended, "waited", (t.replica.Instant() - w.began).Round(time.Millisecond))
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
