package diagnose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/internal/shell"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// The states of a Step.
const (
	Passed  = "ok"
	Failed  = "failed"
	Unknown = "unknown"
)

// The ids of the steps, in the order in which they are checked.
const (
	StepLeases    = "leases"
	StepRelayData = "relay-data"
	StepReaches   = "reaches"
	StepAllowed   = "allowed"
	StepAnswer    = "answer"
)

// Step is one of the five things that must hold between a DHCP server and a relay.
type Step struct {
	ID       string   `json:"id"` // leases, relay-data, reaches, allowed or answer
	Title    string   `json:"title"`
	State    string   `json:"state"`
	Evidence string   `json:"evidence"`
	Short    string   `json:"-"`                 // a short form of Evidence, for places with little room
	Finding  string   `json:"finding,omitempty"` // for a failed step: the id of the rule that explains it
	Cure     string   `json:"cure,omitempty"`
	Commands []string `json:"commands,omitempty"`
}

// Steps checks the path from the DHCP server to one relay. The first failed step is the cause of the relay's problem. findings are the cluster's
// findings.
func Steps(report *adminv1.RelayReport, r *adminv1.Relay, findings []*Finding) []Step {
	steps := []Step{leasesStep(report, r, findings), relayDataStep(report, r, findings), reachesStep(report, r), allowedStep(report, r), answerStep(report, r, findings)}
	for i, name := range [][2]string{
		{StepLeases, "Its leases are here"}, {StepRelayData, "Relay data is stored"}, {StepReaches, "It reaches a node"},
		{StepAllowed, "It may ask"}, {StepAnswer, "It gets a whole answer"},
	} {
		steps[i].ID, steps[i].Title = name[0], name[1]
	}
	return steps
}

// failed returns a step that has failed, with the cure of a rule.
func failed(id, evidence string) Step {
	f := New(id, &Finding{})
	return Step{State: Failed, Evidence: evidence, Finding: id, Cure: f.GetCure(), Commands: f.GetCommands()}
}

// failedBy returns the step that fails by the first finding with one of the ids that can concern the relay.
func failedBy(r *adminv1.Relay, findings []*Finding, ids ...string) (Step, bool) {
	for _, f := range findings {
		concerns := f.GetAbout() == Cluster || f.GetAbout() == Relay && f.GetSubject() == r.GetName() ||
			f.GetAbout() == Source && (len(r.GetSources()) == 0 || slices.Contains(r.GetSources(), f.GetSubject()))
		if f.GetId() == SourceInDoubt {
			concerns = concerns && f.GetSeverity() != Note && slices.ContainsFunc(r.GetQueries(), (*adminv1.RelayQuery).GetIpv4)
		}
		if concerns && slices.Contains(ids, f.GetId()) {
			return Step{State: Failed, Evidence: f.GetTitle() + ": " + f.GetEvidence(), Finding: f.GetId(), Cure: f.GetCure(), Commands: f.GetCommands()}, true
		}
	}
	return Step{}, false
}

// ConcernsRelays reports whether a finding about something else can keep leases from any relay.
func ConcernsRelays(f *Finding) bool {
	return f.GetAbout() != Relay && (f.GetSeverity() == Critical || f.GetSeverity() == Warning && (f.GetAbout() == Source || f.GetId() == LeasesNoRelayData))
}

func leasesStep(report *adminv1.RelayReport, r *adminv1.Relay, findings []*Finding) Step {
	if step, ok := failedBy(r, findings, SourceUnfed, SourceUnreadable, SourceInDoubt, SourceSilent, SourceLagging, LeasesFalling); ok {
		return step
	}
	counts, none := report.GetCounts(), "the cluster has no leases"
	all := counts.GetIpv4().GetLeases()
	switch {
	case AsksOnlyIPv4(r):
		none = "the cluster has no IPv4 leases"
	case all > 0 && len(r.GetQueries()) > 0 && !slices.ContainsFunc(r.GetQueries(), (*adminv1.RelayQuery).GetIpv4):
		all, none = counts.GetLeases(), "the cluster has no IPv6 leases"
	default:
		all += counts.GetLeases()
	}
	switch {
	case counts == nil:
		return Step{State: Unknown, Evidence: "the node is still counting"}
	case all == 0:
		return Step{State: Failed, Evidence: none, Cure: "Start an agent beside the DHCP server.", Commands: []string{"leasehold sources"}}
	case r.GetLeases() == 0:
		return Step{State: Unknown, Evidence: "the cluster has " + leases(all) + ", but none with this relay's relay-id or address"}
	}
	text := fmt.Sprintf("%s, by its %s", leases(r.GetLeases()), r.GetMatchedBy())
	if len(r.GetSources()) > 0 {
		text += ", from " + some(r.GetSources(), len(r.GetSources()))
	}
	return Step{State: Passed, Evidence: text}
}

func relayDataStep(report *adminv1.RelayReport, r *adminv1.Relay, findings []*Finding) Step {
	if step, ok := failedBy(r, findings, SourceNoRelayData); ok {
		return step
	}
	switch counts := report.GetCounts(); {
	case AsksOnlyIPv4(r):
		return option82Step(counts.GetIpv4())
	case r.GetWithoutRelayData() >= minWithoutRelayData:
		return failed(LeasesNoRelayData, leases(r.GetWithoutRelayData())+" on its links have no relay data")
	case counts.GetLeases() == 0:
		return Step{State: Unknown}
	case counts.GetWithoutRelayData() == 0:
		return Step{State: Passed, Evidence: "for all leases"}
	case counts.GetWithoutRelayData() == counts.GetLeases():
		return failed(LeasesNoRelayData, WithoutRelayData(counts))
	case r.GetWithoutRelayData() > 0:
		return Step{State: Unknown, Evidence: "not for " + leases(r.GetWithoutRelayData()) + " on its links; those clients may need no relay"}
	case r.GetLeases() == 0:
		return Step{State: Unknown, Evidence: WithoutRelayData(counts)}
	default:
		return Step{State: Passed, Evidence: "for all leases on its known links; elsewhere " + WithoutRelayData(counts)}
	}
}

func reachesStep(report *adminv1.RelayReport, r *adminv1.Relay) Step {
	if len(r.GetQueries()) > 0 {
		var nodes []string
		for _, q := range r.GetQueries() {
			nodes = append(nodes, q.GetNode())
		}
		slices.Sort(nodes)
		return Step{State: Passed, Evidence: fmt.Sprintf("%s; last %s ago", strings.Join(slices.Compact(nodes), ", "), Span(max(milliseconds(report.GetNowMs()-r.GetQueries()[0].GetLastMs()), 0)))}
	}
	for _, other := range report.GetTroubled() {
		if p := ProblemOf(other, adminv1.RelayProblem_STRANGER); p != nil && len(r.GetRelayId()) > 0 && slices.Equal(other.GetRelayId(), r.GetRelayId()) {
			return Step{State: Failed, Finding: RelayUnknown, Evidence: "no query from its addresses, but another address asks by its relay-id: " + Evidence(report, other, p),
				Cure: "That proves nothing. If the address is this relay's, add it:", Commands: []string{shell.Command("leasehold relays add %s %s", r.GetName(), p.GetQuery().GetFrom())}}
		}
	}
	return Step{State: Failed, Finding: RelayNeverAsked, Cure: NeverAsked,
		Evidence: fmt.Sprintf("no query has arrived from %s in the %s that the nodes remember", some(r.GetAddresses(), len(r.GetAddresses())), Span(milliseconds(report.GetNowMs()-report.GetSinceMs())))}
}

// RuleOf returns the id of the rule about a kind of problem.
func RuleOf(kind adminv1.RelayProblem_Kind) string {
	switch kind {
	case adminv1.RelayProblem_REFUSED:
		return RelayRefused
	case adminv1.RelayProblem_LIMIT:
		return RelayLimit
	case adminv1.RelayProblem_CUT_OFF:
		return RelayCutOff
	case adminv1.RelayProblem_UNANSWERED:
		return RelayUnanswered
	case adminv1.RelayProblem_EMPTY:
		return RelayEmpty
	case adminv1.RelayProblem_GONE:
		return RelayGone
	case adminv1.RelayProblem_STRANGER:
		return RelayUnknown
	case adminv1.RelayProblem_BEHIND, adminv1.RelayProblem_DATA_MISSING:
		return RelayBehind
	case adminv1.RelayProblem_RELAY_DATA_UNASKED:
		return RelayDataUnasked
	}
	return "relay-" + strings.ToLower(kind.String()) // a kind that only a newer node knows
}

func allowedStep(report *adminv1.RelayReport, r *adminv1.Relay) Step {
	if r.GetStranger() && len(r.GetQueries()) > 0 {
		q := r.GetQueries()[0]
		step := failed(RelayUnknown, "it is not in the policy: "+Evidence(report, r, &adminv1.RelayProblem{Query: q}))
		step.Commands = []string{AddRelay(q.GetFrom())}
		return step
	}
	if p := ProblemOf(r, adminv1.RelayProblem_REFUSED, adminv1.RelayProblem_LIMIT); p != nil {
		return failed(RuleOf(p.GetKind()), Evidence(report, r, p))
	}
	return Step{State: Passed, Evidence: "the policy allows it"}
}

func answerStep(report *adminv1.RelayReport, r *adminv1.Relay, findings []*Finding) Step {
	if step, ok := failedBy(r, findings, NoQuorum); ok {
		return step
	}
	if p := ProblemOf(r, adminv1.RelayProblem_CUT_OFF, adminv1.RelayProblem_UNANSWERED, adminv1.RelayProblem_EMPTY,
		adminv1.RelayProblem_GONE, adminv1.RelayProblem_DATA_MISSING, adminv1.RelayProblem_BEHIND); p != nil {
		return failed(RuleOf(p.GetKind()), Evidence(report, r, p))
	}
	answers := slices.DeleteFunc(slices.Clone(r.GetQueries()), func(q *adminv1.RelayQuery) bool {
		return q.GetEnd() != adminv1.RelayQuery_COMPLETE && q.GetEnd() != adminv1.RelayQuery_RUNNING
	})
	if len(answers) == 0 {
		return Step{State: Unknown, Evidence: "no node remembers one"}
	}
	listing := slices.IndexFunc(answers, func(q *adminv1.RelayQuery) bool { return q.GetType() == "relay-id" || q.GetType() == "link-address" })
	q := answers[max(listing, 0)]
	step := Step{State: Passed, Evidence: Evidence(report, r, &adminv1.RelayProblem{Query: q}), Short: Got(q)}
	if q.GetType() == "relay-id" && q.GetEnd() == adminv1.RelayQuery_COMPLETE && q.GetLeases() == 0 && r.GetLeases() > 0 {
		const why = "\nits leases came later, or its stanza is restricted and hides them"
		step.State, step.Evidence, step.Short = Unknown, step.Evidence+why, step.Short+why
	}
	return step
}
