package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/shell"
	"github.com/leasehold/leasehold/internal/wording"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// lateAfter is the age from which an agent's newest proof is shown as a reason for doubt. Agents look once a second. It decides no answer.
const lateAfter = 3 * time.Second

func instant(t binding.Time) string { return time.UnixMilli(int64(t)).UTC().Format(time.RFC3339) }

// addDoubt describes for operators how complete each source is. The sources must have their agents' reports.
func (s *Service) addDoubt(out *adminv1.SourcesResponse, states []fsm.SourceState) {
	v, now := s.node.ServedView(), s.servedTime()
	defer v.Release()
	out.GraceMs = new(uint64(v.Grace().Milliseconds()))
	overlaps := v.PoolOverlaps()
	for _, x := range states {
		p := out.Sources[slices.IndexFunc(out.Sources, func(p *adminv1.Source) bool { return p.GetName() == x.Name })]
		for _, o := range overlaps[x.Name] {
			p.Overlaps = append(p.Overlaps, &adminv1.PoolOverlap{Source: o.Source, Pool: o.Pool.String()})
		}
		status, known := v.Completeness(x.Name)
		var since binding.Time
		if known {
			p.CompleteMs, p.Overdue, p.OverdueUntilMs, p.ProofLimit = int64(status.Complete), status.Overdue, int64(status.OverdueUntil), proofLimit(&status, p)
			addServers(p, &status, now)
			p.Incomplete, since = incomplete(&x, &status, p, now)
			if since != 0 {
				p.OverdueElsewhere = status.OverdueElsewhere
			}
			p.Unwatched, p.Stale, p.Deleted = unwatched(status.Agents), staleLeases(status.Agents), s.deletedLeases(x.Name, status.Agents)
		}
		if since != 0 && (out.GetAgentsMissing() != "" || s.isStale()) { // the agent may run, and feed the other nodes
			p.Incomplete = "this node has no news of its agents since " + instant(since) +
				", because it is not in touch with a leader, or the leader still waits for agents: see leasehold doctor"
		}
		if p.Ipv4 {
			p.Doubt, p.DoubtSinceMs = p.Incomplete, int64(since)
		}
	}
}

const noList = "it has not sent a full list of its leases yet"

func mayHaveLost(x *fsm.SourceState) string {
	return fmt.Sprintf("its server may have lost leases that no agent had read; these can last until %s. "+
		"Wait until then: an export cannot bring them back. Only if no client uses a lease that the server lacks, end the doubt and all missing leases with: %s",
		instant(x.LostUntil), forgetMissing(x.Name))
}

// incomplete returns why the source's server may have leases that the cluster lacks, with the cure; "" if it has none. If an agent is late,
// since is when its last look began.
func incomplete(x *fsm.SourceState, status *proof.Status, p *adminv1.Source, now binding.Time) (why string, since binding.Time) {
	switch {
	case !status.Listed, !p.Ipv4 && !status.Expected:
		return "", 0
	case x.LastResync == 0 && (p.Ipv4 || x.Resyncing):
		return noList, 0
	case now < x.LostUntil:
		return mayHaveLost(x), 0
	case !status.Pushed && len(status.Agents) == 0:
		return "its leases were imported once, and no agent looks at its server: start one. " +
			"Only if that server is gone for good, let its leases run out with: " + shell.Command("leasehold sources retire %s", x.Name), 0
	case status.Alone:
		return fmt.Sprintf("the server of agent %s may lack the leases of its partner, which has no agent: start one there. "+
			"Only if the partner is down, stop waiting for its leases, and let overdue ones end, with: %s",
			status.Agents[0].Agent, shell.Command("leasehold sources maintenance %s --partner", x.Name)), 0
	}
	for _, a := range status.Agents {
		since := cmp.Or(a.Complete, x.LastResync, x.LastBatch)
		if !slices.Contains(status.Waits, a.Agent) || now.Sub(since) < lateAfter || a.Polls && reports(p, a.Agent) {
			continue
		}
		why = fmt.Sprintf("agent %s has not looked at its server since %s", a.Agent, instant(since))
		if !reports(p, a.Agent) {
			why += ": start it"
		}
		switch {
		case len(status.Agents) > 1:
			why += ". If its server is gone for good or has a new name, retire it. Only if that server is down, let its overdue leases end with: " + shell.Command("leasehold sources maintenance %s %s", x.Name, a.Agent)
		case !reports(p, a.Agent):
			why += ". Only if all its DHCP servers are gone for good, end its overdue leases with: " + shell.Command("leasehold sources retire %s", x.Name)
		}
		return why, since
	}
	if status.Overdue > 0 && status.LostAt > 0 {
		return cmp.Or(partlyIncomplete(x.Name, status), fmt.Sprintf("its server had lost data at %s, and clients may have renewed the missing leases before; "+
			"these stay for one lifetime. Wait for that. Only if no client uses them, end them at once with: %s", instant(status.LostAt), forgetMissing(x.Name))), 0
	}
	return partlyIncomplete(x.Name, status), 0
}

// partlyIncomplete returns why single addresses of a source are in doubt, or "".
func partlyIncomplete(source string, status *proof.Status) string {
	for _, a := range status.Agents {
		if len(a.LeftOut) == 0 || a.Maintenance != 0 {
			continue
		}
		return fmt.Sprintf("agent %s cannot vouch for the leases in %s: its log says why", a.Agent, listFirst(a.LeftOut, 3))
	}
	if len(status.Displaced) > 0 {
		return fmt.Sprintf("its servers have given these addresses to two clients each, and keep only one lease: %s. Wait until the other leases run out. "+
			"Only if no client uses them, end the doubt and all missing leases with: %s", listFirst(status.Displaced, 10), forgetMissing(source))
	}
	if status.Contested > 0 {
		return fmt.Sprintf("another server has given the addresses of %s to other clients: see leasehold bindings --conflicts",
			binding.FormatCount(uint64(status.Contested), "lease", "leases"))
	}
	for _, a := range status.Agents {
		if a.Untracked && a.Maintenance == 0 {
			return fmt.Sprintf("the server of agent %s may still have leases that have ended at another server: its next resync shows that", a.Agent)
		}
	}
	return ""
}

// staleLeases returns which leases a server has although they have ended in the cluster, or "". The cluster cannot tell whether a client ever
// had them: after a full disk, Kea writes leases that it has refused.
func staleLeases(agents []proof.Agent) string {
	var texts []string
	for i, a := range agents {
		if len(a.Stale) == 0 {
			continue
		}
		where := ""
		if len(agents) > 1 {
			where = " at " + listAgents(slices.Delete(slices.Clone(agents), i, i+1))
		}
		texts = append(texts, fmt.Sprintf("%s still has %s that ended%s, or that it stored but refused to give: %s", a.Agent, binding.FormatCount(len(a.Stale), "lease", "leases"), where, listFirst(a.Stale, 10)))
	}
	return strings.Join(texts, "; ")
}

// deletedLeases returns which servers have deleted leases that a partner still has, or "".
func (s *Service) deletedLeases(source string, agents []proof.Agent) string {
	if len(agents) < 2 {
		return ""
	}
	counts := s.sources.Deletions(source)
	var texts []string
	for _, a := range agents {
		if n := counts[a.Agent]; n > 0 {
			texts = append(texts, a.Agent+wording.HasDeleted+binding.FormatCount(n, "lease", "leases")+" that its partner still has")
		}
	}
	return strings.Join(texts, "; ")
}

// listFirst lists at most n of the values, and counts the others.
func listFirst[T fmt.Stringer](values []T, n int) string {
	var some []string
	for _, v := range values[:min(len(values), n)] {
		some = append(some, v.String())
	}
	if more := len(values) - len(some); more > 0 {
		some = append(some, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(some, ", ")
}

// reports reports whether an agent is connected, and has lately sent a report.
func reports(p *adminv1.Source, agent string) bool {
	const silent = 30 * time.Second // agents report every few seconds
	return slices.ContainsFunc(p.GetAgents(), func(a *adminv1.Agent) bool {
		return a.GetInstance() == agent && a.GetConnected() && a.GetReportAgeMs() < uint64(silent.Milliseconds())
	})
}

// proofLimit returns what the way in which a source is fed cannot prove, or "".
func proofLimit(status *proof.Status, p *adminv1.Source) string {
	for _, a := range status.Agents {
		// An agent that reads changes also polls for a while, as after its start or its server's. The advice below is not for it.
		readsChanges := slices.ContainsFunc(p.GetAgents(), func(r *adminv1.Agent) bool { return r.GetInstance() == a.Agent && r.GetReadsChanges() })
		switch {
		case !reports(p, a.Agent), readsChanges:
		case a.Polls && a.Database != 0:
			return fmt.Sprintf("agent %s gets the leases of an SQL database by asking Kea for all of them. With --database (the key database) it would see each "+
				"change at once, put no load on Kea, tell a deleted lease from a lost one, notice a failover, and let the history record the leases", a.Agent)
		case !p.Ipv4:
		case a.Partner == proof.Assumed:
			return fmt.Sprintf("agent %s does not look at its server when a query comes, so a new lease may be called free for a moment: upgrade it", a.Agent)
		case a.Polls:
			return fmt.Sprintf("agent %s finds all new leases only by listing them, so bulk queries and queries by remote-id may get no complete answer: "+
				"let it read the lease file, or with --database the SQL database", a.Agent)
		}
	}
	return ""
}

func forgetMissing(source string) string {
	return shell.Command("leasehold sources forget %s --missing", source)
}
