package ingest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cluster/forward"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/shell"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// NoAgent is the value of MetricTroubled's label "reason" for a source that expects an agent, when no agent is connected.
const NoAgent = "no-agent"

// agentGrace is how long a source may have no agent before that is trouble: agents restart, and reconnect after a change of leaders.
const agentGrace = 30 * time.Second

// agentRestart is how long a source may have no agent before the reports list a problem. It applies only if this leader saw the agent disconnect. Otherwise
// a change of leaders may be the cause, and agentGrace applies.
//
// The value is longer than systemd needs to restart an agent. It is shorter than store.VouchFor, so the problem is listed before the cluster stops
// answering "no lease" for the source.
const agentRestart = 3 * time.Second

// absence records that a source has no connected agent.
type absence struct {
	agents  []string  // the agents that have fed the source
	since   time.Time // when this node noticed it
	earlier bool      // whether the agents were already absent when this node became leader
	told    bool      // whether the absence has lasted for agentGrace, and was logged
}

func (a *absence) text(source string) string {
	or := ""
	if a.earlier {
		or = " or earlier"
	}
	return fmt.Sprintf("no agent has fed this source since %s%s: start its agent. Only if all its DHCP servers are gone for good, stop waiting for them and end its overdue leases with: %s",
		instant(a.since), or, shell.Command("leasehold sources retire %s", source))
}

func instant(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// FollowAgents runs until ctx ends. While this node is the leader, it detects sources whose agents have all disconnected. It also asks the
// agents for looks at their servers, and records up to when each source is complete. Leases end by the clock only up to that time.
func (s *Service) FollowAgents(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { s.keepComplete(ctx) })
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		s.findAbsences()
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

func (s *Service) findAbsences() {
	abandoned := s.abandoned()
	s.reports.noteSilence(s.measureSilence(), abandoned != nil)
	s.reports.miss(abandoned)
}

// silence is the age of a source's newest proof. With a proof, an agent confirms that the cluster has all leases of its server. Proofs are replicated to
// all nodes, so a new leader knows at once how long the agents have been gone.
type silence struct {
	lasted      time.Duration
	beganBefore bool // whether the silence began before this node became the leader
}

// measureSilence returns the age of each source's newest proof. It omits a source with an agent that polls its server, because such an agent gives proofs
// only from time to time.
func (s *Service) measureSilence() map[string]time.Duration {
	v, ages := s.sessions.View(), map[string]time.Duration{}
	defer v.Release()
	for _, x := range s.sessions.Sources() {
		status, _ := v.Proofs(x.Name)
		var newest binding.Time
		for _, a := range status.Agents {
			newest = max(newest, a.Complete)
		}
		if newest > 0 && !slices.ContainsFunc(status.Agents, func(a proof.Agent) bool { return a.Polls }) {
			ages[x.Name] = v.Clock().Sub(newest)
		}
	}
	return ages
}

func (r *reports) noteSilence(ages map[string]time.Duration, leads bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.silent
	r.silent = map[string]silence{}
	for source, age := range ages {
		if age >= agentRestart {
			r.silent[source] = silence{age, !leads || before[source].beganBefore}
		}
	}
}

// abandoned returns the sources that need an agent, but have no connected agent. It maps each source to the names of the agents that have fed it. The
// result is nil if this node is not the leader.
func (s *Service) abandoned() map[string][]string {
	if leader, known := forward.Leader(s.node); !known || leader != "" {
		return nil
	}
	out := map[string][]string{}
	v := s.sessions.View()
	defer v.Release()
	for _, x := range s.sessions.Sources() {
		// Commands, and perhaps other feeders, connect only briefly. Some send resyncs as agents do, but their epochs show that they are not
		// agents.
		hadAgent := x.Bindings > 0 && slices.ContainsFunc(x.Epochs, func(e fsm.EpochState) bool { return ingestv1.OfAgent(e.Epoch) })
		status, _ := v.Proofs(x.Name)
		if needsAgent := hadAgent || status.Expected; !needsAgent || s.local.has(x.Name) {
			continue
		}
		if agents := v.Agents(x.Name); len(agents) > 0 {
			slices.Sort(agents)
			out[x.Name] = slices.Compact(agents)
		}
	}
	return out
}

// countsAgent reports whether a source has an agent that is not retired. This includes an agent that is disconnected or in maintenance.
func (s *Service) countsAgent(source string) bool {
	v := s.sessions.View()
	defer v.Release()
	status, _ := v.Proofs(source)
	return s.local.hasAgent(source) || slices.ContainsFunc(status.Agents, func(a proof.Agent) bool { return a.Runs })
}

// miss records the result of abandoned. It logs once when a source has had no agent for agentGrace, and once when that is over.
func (r *reports) miss(abandoned map[string][]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for source, a := range r.absent {
		if _, still := abandoned[source]; still {
			continue
		}
		if delete(r.absent, source); a.told && abandoned != nil {
			r.log.Info("a source no longer needs attention", "source", source, "reason", NoAgent)
		}
	}
	now := r.now()
	for source, agents := range abandoned {
		a := r.absent[source]
		if a == nil {
			a = &absence{since: now, earlier: !r.leads}
			if silent := r.silent[source]; a.earlier && (silent.beganBefore || silent.lasted >= agentGrace) {
				a.since, a.earlier = now.Add(-silent.lasted), false
			}
			r.absent[source] = a
		}
		a.agents = agents
		if !a.told && now.Sub(a.since) >= agentGrace {
			a.told = true
			r.log.Warn("a source needs attention", "source", source, "reason", NoAgent, "trouble", a.text(source))
		}
	}
	r.leads = abandoned != nil
}

// addAbsent adds the problem NoAgent to the last reports of absent agents, or adds a report if there is none. The caller holds r.mu.
func (r *reports) addAbsent(list []Report) []Report {
	for source, a := range r.absent {
		if !a.told && (a.earlier || r.now().Sub(a.since) < agentRestart) {
			continue
		}
		known, gone := false, trouble{NoAgent, a.text(source)}
		for i := range list {
			if list[i].Source == source {
				known = true
				text := list[i].Report.GetTrouble()
				if a.told {
					text = strings.TrimSuffix(gone.text+"; "+text, "; ")
				}
				list[i] = list[i].saying(text, gone)
			}
		}
		for _, agent := range a.agents {
			if !known {
				last := Report{Source: source, Received: a.since, Report: &ingestv1.Report{Instance: agent, ClockMs: a.since.UnixMilli()}}
				list = append(list, last.saying(gone.text, gone))
			}
		}
	}
	return list
}
