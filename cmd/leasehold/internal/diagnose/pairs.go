package diagnose

import (
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/semver"

	"github.com/leasehold/leasehold/cluster/admin"
	"github.com/leasehold/leasehold/cluster/ingest"
	"github.com/leasehold/leasehold/internal/wording"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func pairRules() []Rule {
	return []Rule{{
		ID: "partner-unwatched", About: Source, Severity: Warning, Alert: 5 * time.Minute, Find: partnerUnwatched, HiddenBy: []string{NoQuorum, SourceUnfed},
		Means:  "One server of a pair runs, and the cluster waits for no agent there: it has never had one, or was declared to be down.",
		Effect: "A new DHCPv4 lease of that server may be called free for some seconds. A lease that the other server deletes ends, although it may be in use.",
		Cure:   "Run an agent at each server of the pair, with the same source name.",
	}, {
		ID: "leases-stale", About: Source, Severity: Note, Find: leasesStale,
		Means: "A DHCPv4 server has leases that the cluster does not count as in use. They may have ended at another server, as after releases while it was down. " +
			"Or Kea refused them while its disk was full, and wrote them later.",
		Effect: "Queries for these addresses and their clients get no answer. Bulk answers leave them out.",
		Cure:   "Wait until these leases run out. Only if no client uses them, delete them at that server (Kea: lease4-del; dhcpd: omshell): that frees their addresses. If the other server was wiped, let it copy them. See Servers that differ in docs/monitoring.md.",
	}, {
		ID: "leases-deleted", About: Source, Severity: Note, Alert: 2 * time.Minute, Find: leasesDeleted,
		Means:  "One server of a pair has deleted leases that its partner still has, as after a wipe, or after releases while the partner was down. It is a warning while that partner is away or in maintenance.",
		Effect: "These leases are still answered. While the partner is down, their addresses can be given twice. If the partner loses its data too, they end at once.",
		Cure:   "If clients still use them, copy them from the partner, which must run. See Servers that differ in docs/monitoring.md. Otherwise wait until they run out.",
	}, {
		ID: "agent-refused", About: Source, Severity: Critical, Alert: time.Minute, Find: agentRefused,
		Means:  "A source has 32 agents, which is the limit, and the cluster refuses another.",
		Effect: "Relays miss the leases that only this agent's server has. Its DHCPv4 leases may be called free.",
		Cure:   "Use another source name for this server and its partner.",
	}, {
		ID: "agent-outdated", About: Source, Severity: Note, Find: agentOutdated,
		Means:  "An agent has an older version of Leasehold than all nodes.",
		Effect: "It lacks the mends and the checks of newer versions.",
		Cure:   "Upgrade the agent (docs/upgrade.md).", Commands: []string{"leasehold sources"},
	}, {
		ID: "server-in-maintenance", About: Source, Severity: Note, Alert: 2 * time.Minute, Find: serverInMaintenance,
		Means:  "An operator has said that a DHCP server is down, with `leasehold sources maintenance`. It is a warning if all servers of a source are in maintenance.",
		Effect: "The cluster does not wait for its agent. If the server gives leases nevertheless, relays may miss them.",
		Cure: "When the server returns, start its agent first. If it is gone for good, run `leasehold sources retire SOURCE SERVER`. " +
			"Its leases stay until they run out; only overdue ones end at once.",
	}}
}

func partnerUnwatched(o *adminv1.Overview) (out []*Finding) {
	for _, s := range o.GetSources().GetSources() {
		if s.GetUnwatched() != "" {
			out = append(out, &Finding{Subject: s.GetName(), Title: "No agent looks at one server of the pair " + s.GetName(), Evidence: s.GetUnwatched()})
		}
	}
	return out
}

func leasesDeleted(o *adminv1.Overview) (out []*Finding) {
	for _, s := range o.GetSources().GetSources() {
		if s.GetDeleted() == "" {
			continue
		}
		f := &Finding{Subject: s.GetName(), Title: "A server of " + s.GetName() + " lacks leases of its partner", Evidence: s.GetDeleted()}
		if away := absentHolder(s); away != "" && o.GetSources().GetAgentsMissing() == "" { // without the leader, all agents seem away
			f.Severity, f.Title = Warning, f.GetTitle()+", and "+away+" is away or in maintenance"
			f.Effect = "The server that has deleted these leases takes their addresses for free, so they can be given twice."
			f.Cure = "First bring " + away + " back, with its agent and its leases. If clients still use them, then copy them to the server that has deleted them. See Servers that differ in docs/monitoring.md."
		}
		out = append(out, f)
	}
	return out
}

// absentHolder returns the name of a server that is not seen to run, and whose partner has deleted leases, or "".
func absentHolder(s *adminv1.Source) string {
	for _, a := range s.GetAgents() {
		away := !a.GetConnected() || a.GetMaintenanceMs() != 0 || agentProblem(a, ingestv1.ProblemUnreadable) != nil
		if away && slices.ContainsFunc(s.GetAgents(), func(partner *adminv1.Agent) bool {
			return partner != a && strings.Contains("; "+s.GetDeleted(), "; "+partner.GetInstance()+wording.HasDeleted)
		}) {
			return a.GetInstance()
		}
	}
	return ""
}

func agentRefused(o *adminv1.Overview) (out []*Finding) {
	for _, s := range o.GetSources().GetSources() {
		for _, a := range s.GetAgents() {
			if i := slices.IndexFunc(a.GetProblems(), func(p *adminv1.Problem) bool { return p.GetCode() == ingest.NoRoom }); i >= 0 {
				out = append(out, &Finding{Subject: s.GetName(), Title: "The cluster refuses an agent of " + s.GetName(), Evidence: a.GetProblems()[i].GetText()})
				break
			}
		}
	}
	return out
}

func agentOutdated(o *adminv1.Overview) []*Finding {
	return findAtAgents(o, func(s *adminv1.Source, a *adminv1.Agent) *Finding {
		isNotNewer := func(n *adminv1.NodeStatus) bool { // an agent that was built without a Git tag has no comparable version, and never counts as older
			return !semver.IsValid(a.GetVersion()) || semver.Compare(n.GetVersion(), a.GetVersion()) <= 0
		}
		if nodes := o.GetStatus().GetNodes(); a.GetVersion() != admin.OldAgent && (len(nodes) == 0 || slices.ContainsFunc(nodes, isNotNewer)) {
			return nil
		}
		return &Finding{Title: "An agent of " + s.GetName() + " is older than the nodes", Evidence: "agent " + a.GetInstance() + " has the version " + a.GetVersion()}
	})
}

func leasesStale(o *adminv1.Overview) (out []*Finding) {
	for _, s := range o.GetSources().GetSources() {
		if s.GetStale() != "" {
			out = append(out, &Finding{Subject: s.GetName(), Title: "Some addresses of " + s.GetName() + " get no answer", Evidence: s.GetStale()})
		}
	}
	return out
}

func serverInMaintenance(o *adminv1.Overview) (out []*Finding) {
	for _, s := range o.GetSources().GetSources() {
		var down []string
		for _, a := range s.GetAgents() {
			if since := a.GetMaintenanceMs(); since != 0 {
				down = append(down, a.GetInstance()+" since "+time.UnixMilli(since).UTC().Format(time.RFC3339))
			}
		}
		if len(down) > 0 {
			f := &Finding{Subject: s.GetName(), Title: "A server of " + s.GetName() + " is in maintenance", Evidence: strings.Join(down, ", ")}
			if len(down) == len(s.GetAgents()) {
				f.Severity, f.Title = Warning, "All servers of "+s.GetName()+" are in maintenance"
				f.Effect = "The cluster waits for no agent. If a server renews leases while its agent is away, they end here, and relays remove their routes."
				f.Cure = "If one of the servers runs, start or restart its agent. That ends its maintenance."
			}
			out = append(out, f)
		}
	}
	return out
}
