package diagnose

import (
	"fmt"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cluster/ingest"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/shell"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// effectMissedLeases is the Effect text of findings about a source whose leases do not reach the cluster.
const effectMissedLeases = "Relays miss its new leases: after a restart, a relay has no route for them. Its other leases stay, also those that have ended. DHCPv6 answers for its links are partial."

// effectMissedLeasesIPv4 is the Effect text of findings about a DHCPv4 source whose leases do not reach the cluster.
const effectMissedLeasesIPv4 = "Queries for its addresses may get no answer unless the cluster has a lease in force. Hosts with a new lease may be blocked, and others when theirs seems to run out."

// doubtGrace is how long an IPv4 source may be in doubt before this causes a finding. "In doubt" means that the cluster may lack some of its
// leases. That happens for a moment after each election, and while the source's agent restarts.
const doubtGrace = 15 * time.Second

func sourceInDoubt(o *adminv1.Overview) (out []*Finding) {
	for _, s := range o.GetSources().GetSources() {
		since := s.GetDoubtSinceMs()
		inFirstResync := s.GetLastResyncMs() == 0 && s.GetResyncing()
		inGrace := since > 0 && o.GetStatus().GetClockMs()-since < doubtGrace.Milliseconds()
		if s.GetDoubt() == "" || inFirstResync || inGrace {
			continue
		}
		f := &Finding{Subject: s.GetName(), Title: "Nodes cannot say which addresses of " + s.GetName() + " are free", Evidence: s.GetDoubt()}
		if s.GetLastResyncMs() == 0 && !slices.ContainsFunc(s.GetAgents(), (*adminv1.Agent).GetConnected) { // an operator has pushed single leases
			f.Severity, f.Cure = Note, "If the source has subnets, send all its leases once with `leasehold feed push --resync`. That ends each lease that is not in the input."
		}
		out = append(out, f)
	}
	return out
}

func leasesOverdue(o *adminv1.Overview) (out []*Finding) {
	for _, s := range o.GetSources().GetSources() {
		if n := s.GetOverdueElsewhere(); n > 0 && s.GetOverdue() == 0 && o.GetStatus().GetClockMs()-s.GetCompleteMs() >= doubtGrace.Milliseconds() {
			out = append(out, &Finding{Subject: s.GetName(), Effect: effectOf(s), Evidence: s.GetIncomplete(), Customers: n,
				Title: fmt.Sprintf("%s keeps %s of other sources overdue", s.GetName(), formatLeases(n))})
		}
		if s.GetOverdue() == 0 || s.GetIncomplete() == "" { // a polling agent ends overdue leases with its next list
			continue
		}
		oldest := s.GetOverdueUntilMs() - int64(o.GetSources().GetGraceMs())
		if age := o.GetStatus().GetClockMs() - oldest; 0 <= age && age < doubtGrace.Milliseconds() { // as while the agent restarts
			continue
		}
		out = append(out, &Finding{Subject: s.GetName(), Effect: effectOf(s), Evidence: s.GetIncomplete(), Customers: s.GetOverdue(),
			Title: DescribeOverdue(s, time.UnixMilli(o.GetStatus().GetClockMs()))})
	}
	return out
}

// DescribeOverdue says how many overdue leases a source has, and until when they are kept. The text omits that time if the grace time is endless. It also
// omits a time that is not in the future: a node sends the present time if it does not know the real one, as after a loss of data.
func DescribeOverdue(s *adminv1.Source, now time.Time) string {
	text := s.GetName() + " has " + binding.FormatCount(s.GetOverdue(), "overdue lease", "overdue leases")
	if until := time.UnixMilli(s.GetOverdueUntilMs()); clockTolerance < until.Sub(now) && until.Sub(now) < store.EndlessGrace/2 {
		text += ", kept at least until " + until.UTC().Format(time.RFC3339)
	}
	return text
}

// absenceGrace is how long one of a source's agents may be away without a warning, as while its machine restarts.
const absenceGrace = 2 * time.Minute

func sourceUnproven(o *adminv1.Overview) (out []*Finding) {
	isGone := func(a *adminv1.Agent) bool {
		return !a.GetConnected() && a.GetMaintenanceMs() == 0 && milliseconds(a.GetReportAgeMs()) >= absenceGrace
	}
	for _, s := range o.GetSources().GetSources() {
		if s.GetIncomplete() != "" {
			f := &Finding{Subject: s.GetName(), Title: "The newest leases of " + s.GetName() + " may be missing", Evidence: s.GetIncomplete()}
			if slices.ContainsFunc(s.GetAgents(), isGone) || isStuck(s, o.GetStatus().GetClockMs()) {
				f.Severity = Warning
			}
			out = append(out, f)
		}
	}
	return out
}

// isStuck reports whether a source has not been complete for long, although it has agents. One may connect again and again, and deliver nothing.
func isStuck(s *adminv1.Source, nowMS int64) bool {
	counts := func(a *adminv1.Agent) bool { return a.GetMaintenanceMs() == 0 }
	isLate := s.GetCompleteMs() > 0 && nowMS-s.GetCompleteMs() >= absenceGrace.Milliseconds()
	return isLate && s.GetProofLimit() == "" && slices.ContainsFunc(s.GetAgents(), counts)
}

func poolsOverlap(o *adminv1.Overview) (out []*Finding) {
	for _, s := range o.GetSources().GetSources() {
		// Both sources list the overlap, and one finding is enough.
		if i := slices.IndexFunc(s.GetOverlaps(), func(x *adminv1.PoolOverlap) bool { return x.GetSource() > s.GetName() }); i >= 0 {
			x := s.GetOverlaps()[i]
			out = append(out, &Finding{Subject: s.GetName(), Title: fmt.Sprintf("The pools of %s and %s overlap", s.GetName(), x.GetSource()), Evidence: "both have " + x.GetPool()})
		}
	}
	return out
}

func sourceProvesLess(o *adminv1.Overview) (out []*Finding) {
	for _, s := range o.GetSources().GetSources() {
		if s.GetProofLimit() == "" {
			continue
		}
		f := &Finding{Subject: s.GetName(), Title: "The agent of " + s.GetName() + " cannot prove every answer", Evidence: s.GetProofLimit()}
		if !s.GetIpv4() {
			f.Effect = "Relays may learn of an ended lease only after minutes. Without push, also of a new one."
		}
		out = append(out, f)
	}
	return out
}

// effectOf returns the Effect text for an IPv4 source whose leases do not arrive. For other sources it returns "", so the rule's own text is used.
func effectOf(s *adminv1.Source) string {
	if s.GetIpv4() {
		return effectMissedLeasesIPv4
	}
	return ""
}

func sourceRules() []Rule {
	atAgent := []string{"systemctl status leasehold-feed", "leasehold doctor"}
	return []Rule{{
		ID: SourceUnfed, About: Source, Severity: Warning, Alert: 2 * time.Minute, Find: sourceUnfed, HiddenBy: []string{NoQuorum},
		Means: "A source has had agents, and none of them is connected.", Effect: effectMissedLeases,
		Cure: "Start its agent, or open its way to port 5470 of the nodes. " + cureMTU + " On the agent's machine:", Commands: atAgent,
	}, {
		ID: SourceUnreadable, About: Source, Severity: Warning, Alert: 2 * time.Minute, Find: findAgentProblems("The agent cannot read the DHCP server of %s", ingestv1.ProblemUnreadable),
		Means: "An agent cannot read its DHCP server: the server has stopped, its socket or lease file is not where the agent looks, or its database cannot be read or trusted.", Effect: effectMissedLeases,
		Cure: "Look whether the DHCP server runs, and its database if it has one, and read the agent's log. On the agent's machine:", Commands: atAgent,
	}, {
		ID: SourceInDoubt, About: Source, Severity: Warning, Alert: 2 * time.Minute, Find: sourceInDoubt, HiddenBy: []string{NoQuorum, SourceUnfed, SourceUnreadable},
		Means:  "A DHCPv4 server may have leases that the cluster does not have: no agent looks at it, leases were left out, or it has lost data that no agent had read.",
		Effect: effectMissedLeasesIPv4,
		Cure:   "What was seen names the reason and its cure. If an agent is connected and does not look, `leasehold sources` shows its trouble.",
	}, {
		ID: LeasesOverdue, About: Source, Severity: Warning, Alert: 2 * time.Minute, Find: leasesOverdue, HiddenBy: []string{NoQuorum},
		Means:  "Leases have run out, and the cluster keeps them because no agent has shown that they were not renewed.",
		Effect: "Routers keep their routes, also of customers who have left. A prefix that another customer has got meanwhile keeps its old route.",
		Cure:   "If the source's agent is away, start it. On the agent's machine:", Commands: atAgent,
	}, {
		ID: SourceUnproven, About: Source, Severity: Note, Alert: 2 * time.Minute, Find: sourceUnproven, HiddenBy: []string{NoQuorum, SourceUnfed, SourceUnreadable, SourceInDoubt, LeasesOverdue},
		Means:  "Nothing proves at the moment that the cluster has all leases of a source, as in the first seconds without its agent. It is a warning when an agent has been away, or has delivered nothing, for two minutes.",
		Effect: "Relays that ask now may miss its newest leases.",
		Cure:   "If this lasts, look at the agent, and at its way to the nodes. " + cureMTU, Commands: []string{"leasehold sources"},
	}, {
		ID: SourceUnstored, About: Source, Severity: Warning, Alert: 5 * time.Minute, Find: findAgentProblems("The DHCP server of %s may grant leases that it does not store", ingestv1.ProblemUnstored),
		Means:  "A setting lets a DHCP server give a client more time than it stores, such as `cache-threshold` in Kea 3.",
		Effect: "The server may give an address in use to another client. The cluster may end its lease too early, or keep others too long.",
		Cure:   "Change the setting that the agent names, and reload the server.",
	}, {
		ID: "pools-overlap", About: Source, Severity: Warning, Alert: 5 * time.Minute, Find: poolsOverlap,
		Means:  "Two sources have the same IPv4 addresses in their pools. A cluster has one address space.",
		Effect: "If both give one address to different clients, queries get the newer lease, or no answer.",
		Cure: "If the servers are a pair, give their agents one source name. " +
			"If one source was replaced or renamed, stop its agents, and run `leasehold sources retire SOURCE` with the old name. " +
			"A replaced DHCP server must be stopped first. Its leases stay until they run out; only overdue ones end at once. Two networks need two clusters.",
		Commands: []string{"leasehold links"},
	}, {
		ID: "source-slow", About: Source, Severity: Warning, Alert: 5 * time.Minute, Find: findAgentProblems("The agent of %s answers too slowly", ingest.SlowLooks),
		Means:  "A DHCPv4 query that finds no lease waits 0.4 s for the agents to look at their servers. It may have to wait for two looks, and an agent's last ones each took more than half of that.",
		Effect: "Queries for free addresses of its server, and for unknown clients, may get no answer. Leases in force are answered.",
		Cure:   "Check the load and the disks of the agent's machine and of the nodes, and the network between them. Over a long distance, raise `udp.hold`.",
	}, {
		ID: "source-proves-less", About: Source, Severity: Note, Find: sourceProvesLess,
		Means:  "The way in which a DHCP server is fed cannot prove at every moment that the cluster has all its leases.",
		Effect: "With a feeder that answers no Look, a new lease may be called free for a moment. Otherwise some queries that find no lease get no answer.",
		Cure:   "For a Kea with an SQL database, see docs/kea-database.md. Otherwise see What an agent can prove in docs/ipv4.md.",
	}, {
		ID: SourceSilent, About: Source, Severity: Warning, Find: sourceSilent, HiddenBy: []string{NoQuorum, SourceUnfed, SourceUnreadable},
		Means:  "A source has sent no change for ten times its usual pause, or none since its agent started, and for at least findings.source_silence.",
		Effect: "If the DHCP server has stopped or hears no clients, they get no leases. If it works, relays miss them.",
		Cure:   "Look whether the DHCP server runs and still gives leases, and whether the agent reads the right file.",
	}, {
		ID: SourceLagging, About: Source, Severity: Warning, Alert: 5 * time.Minute, Find: sourceLagging, HiddenBy: []string{NoQuorum, NothingStored},
		Means:  "An agent's changes have waited for more than a minute, or changes or records were refused in the last ten minutes. For records it ends with a resync that leaves no lease out.",
		Effect: "Relays miss these leases.",
		Cure:   `The agent's log names each record after "cannot use", and each change after "was refused". On the agent's machine:`, Commands: []string{"journalctl -u leasehold-feed -p warning"},
	}, {
		ID: SourceNoRelayData, About: Source, Severity: Warning, Alert: time.Hour, Find: findAgentProblems("The DHCP server of %s stores no relay data", ingestv1.ProblemNoRelayData),
		Means:  "The configuration of a DHCP server does not store through which relay a client came, in some or all subnets.",
		Effect: "Queries by relay-id and remote-id miss these leases, and relays do not learn a client's port.",
		Cure:   "Change the place that the agent names, and reload or restart the server. Each lease gets its relay data when the client renews.",
	}, {
		ID: "source-skipped", About: Source, Severity: Warning, Alert: 5 * time.Minute, Find: findAgentProblems("A part of the DHCP configuration of %s is not in use", ingestv1.ProblemSkipped),
		Means:  "An agent cannot read a part of its server's configuration, a link is larger than the cluster's limits, or one block `on commit` of ISC dhcpd replaces another.",
		Effect: "Leases still arrive, and the rest of the configuration is in use. What was seen names the effect of each part.",
		Cure:   "Change the place that the agent names. See A part of the configuration is not in use in docs/troubleshooting.md.",
	}, {
		ID: SourceLostLeases, About: Source, Severity: Warning, Alert: 5 * time.Minute, Find: findAgentProblems("The DHCP server of %s may have lost leases", ingest.LostLeases),
		Means:  "A DHCP server no longer lists leases that it had, and did not report their end.",
		Effect: "The cluster keeps them, so relays are served. But the server may give the same prefixes to other clients.",
		Cure: "If the server has lost its leases, give them back (Kea: `leasehold export`). See Give a DHCP server its leases back in docs/maintenance.md. Otherwise they stay until they run out. " +
			"Only if no client uses them, run `leasehold sources forget SOURCE --missing`: it ends all missing leases at once. " +
			"An agent that asks Kea for its leases also counts those as missing that were deleted from an SQL database; with --database it sees the difference.",
	}, {
		ID: SourcesDisagree, About: Source, Severity: Warning, Alert: 5 * time.Minute, Find: sourcesDisagree,
		Means:  "Two DHCP servers gave one address to different clients, two servers or agents share a name by mistake, or both servers of a pair serve alone.",
		Effect: "A prefix may be routed to the wrong customer.",
		Cure:   "See What TROUBLE says and Sources that disagree in docs/troubleshooting.md.", Commands: []string{"leasehold sources", "leasehold bindings --conflicts"},
	}, {
		ID: "source-notice", About: Source, Severity: Note, Find: findAgentProblems("The agent of %s has a remark", ingestv1.ProblemNotice),
		Means:  "An agent works, and has a remark on its server's configuration, such as leases with old subnet ids.",
		Effect: "Some leases may be missing, or be on a wrong link.",
		Cure:   "See What TROUBLE says in docs/troubleshooting.md.",
	}}
}

// findAtAgents calls find for the agents that are connected and not in maintenance. It returns the first finding of each source.
func findAtAgents(o *adminv1.Overview, find func(*adminv1.Source, *adminv1.Agent) *Finding) (out []*Finding) {
	for _, s := range o.GetSources().GetSources() {
		for _, a := range s.GetAgents() {
			if !a.GetConnected() || a.GetMaintenanceMs() != 0 {
				continue
			}
			if f := find(s, a); f != nil {
				f.Subject = s.GetName()
				out = append(out, f)
				break
			}
		}
	}
	return out
}

// agentProblem returns an agent's first problem with one of the codes, or nil.
func agentProblem(a *adminv1.Agent, codes ...string) *adminv1.Problem {
	problems := a.GetProblems()
	if i := slices.IndexFunc(problems, func(p *adminv1.Problem) bool { return slices.Contains(codes, p.GetCode()) }); i >= 0 {
		return problems[i]
	}
	return nil
}

// findAgentProblems returns a function for Rule.Find. The function reports a source if one of its agents has a problem with one of the codes.
// title is a format with a %s for the source's name.
func findAgentProblems(title string, codes ...string) func(*adminv1.Overview) []*Finding {
	return func(o *adminv1.Overview) []*Finding {
		return findAtAgents(o, func(s *adminv1.Source, a *adminv1.Agent) *Finding {
			p := agentProblem(a, codes...)
			if p == nil {
				return nil
			}
			f := &Finding{Title: fmt.Sprintf(title, s.GetName()), Evidence: "agent " + a.GetInstance() + ": " + p.GetText()}
			for _, other := range s.GetAgents() { // its problem may be the one to mend first
				if q := agentProblem(other, codes...); q != nil && q.GetText() != p.GetText() && other.GetConnected() && p.GetCode() == ingestv1.ProblemUnreadable {
					f.Evidence = "agent " + other.GetInstance() + ": " + q.GetText() + "; " + f.Evidence
				}
			}
			if p.GetCode() == ingestv1.ProblemUnreadable {
				if f.Effect = effectOf(s); len(s.GetAgents()) > 1 {
					f.Evidence += ". Repair that first. Only if its DHCP server is down, let its overdue leases end with: " + shell.Command("leasehold sources maintenance %s %s", s.GetName(), a.GetInstance())
				}
			}
			return f
		})
	}
}

func sourceUnfed(o *adminv1.Overview) (out []*Finding) {
	for _, s := range o.GetSources().GetSources() {
		i := slices.IndexFunc(s.GetAgents(), func(a *adminv1.Agent) bool { return agentProblem(a, ingest.NoAgent) != nil })
		if i >= 0 && !slices.ContainsFunc(s.GetAgents(), (*adminv1.Agent).GetConnected) {
			a := s.GetAgents()[i]
			out = append(out, &Finding{Subject: s.GetName(), Title: "No agent feeds " + s.GetName(), Effect: effectOf(s),
				Evidence: fmt.Sprintf("agent %s has not been heard for %s; the source has %s. Start its agent. Only if all its DHCP servers are gone for good, stop waiting for them and end its overdue leases with: %s",
					a.GetInstance(), Span(milliseconds(a.GetReportAgeMs())), formatLeases(s.GetBindings()), shell.Command("leasehold sources retire %s", s.GetName()))})
		}
	}
	return out
}

func activityOf(o *adminv1.Overview, source string) *adminv1.SourceActivity {
	if i := slices.IndexFunc(o.GetActivity(), func(a *adminv1.SourceActivity) bool { return a.GetSource() == source }); i >= 0 {
		return o.GetActivity()[i]
	}
	return nil
}

func sourceSilent(o *adminv1.Overview) []*Finding {
	return findAtAgents(o, func(s *adminv1.Source, _ *adminv1.Agent) *Finding {
		a := activityOf(o, s.GetName())
		if a.GetPatienceMs() == 0 || a.GetQuietMs() <= a.GetPatienceMs() {
			return nil
		}
		evidence := "its usual pause is at most " + Span(milliseconds(a.GetUsualPauseMs())+time.Second)
		if a.GetUsualPauseMs() == 0 {
			evidence = "no lease has changed since its agent started: it may read an old copy of the lease file or of the database"
		}
		return &Finding{Title: fmt.Sprintf("%s has sent no change for %s", s.GetName(), Span(milliseconds(a.GetQuietMs()))), Evidence: evidence}
	})
}

func sourceLagging(o *adminv1.Overview) []*Finding {
	return findAtAgents(o, func(s *adminv1.Source, a *adminv1.Agent) *Finding {
		if lag := milliseconds(a.GetLagMs()); lag > time.Minute {
			return &Finding{Title: fmt.Sprintf("The changes of %s are %s late", s.GetName(), Span(lag)), Evidence: "agent " + a.GetInstance()}
		}
		if activityOf(o, s.GetName()).GetRefusing() && a.GetRefusedChanges()+a.GetRefusedRecords() > 0 {
			return &Finding{Title: "Leases of " + s.GetName() + " are refused", Evidence: fmt.Sprintf("agent %s: the cluster refused %d changes, and %d records of the server could not be read",
				a.GetInstance(), a.GetRefusedChanges(), a.GetRefusedRecords())}
		}
		return nil
	})
}

func sourcesDisagree(o *adminv1.Overview) []*Finding {
	out := findAgentProblems("The servers or agents of %s disagree", ingest.SharedName, ingest.SameAgent, ingest.PairCut)(o)
	var conflicts uint64
	for _, n := range o.GetFacts() {
		conflicts = max(conflicts, n.GetConflicts())
	}
	if conflicts > 0 {
		out = append(out, &Finding{About: Cluster, Subject: "conflicts", Customers: conflicts, Title: "Two DHCP servers give the same addresses to different clients", Evidence: binding.FormatCount(conflicts, "lease", "leases") + " in 15 minutes"})
	}
	return out
}
