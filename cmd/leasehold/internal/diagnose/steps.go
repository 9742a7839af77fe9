package diagnose

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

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

	isPast bool // set if the step failed for a past query, and that failure says nothing about the relay's next query
}

// Steps checks the path from the DHCP server to one relay. The first failed step is the cause of the relay's problem. findings are the cluster's
// findings.
func Steps(report *adminv1.RelayReport, r *adminv1.Relay, findings []*Finding) []Step {
	steps := []Step{leasesStep(report, r, findings), relayDataStep(report, r, findings), reachesStep(report, r), allowedStep(report, r), answerStep(report, r, findings)}
	broken := false
	for i, name := range [][3]string{
		{StepLeases, "Its leases are here", "It may lack leases"}, {StepRelayData, "Relay data is stored", "Relay data is missing"},
		{StepReaches, "It reaches a node", "It may reach no node"}, {StepAllowed, "It may ask", "It may not ask"},
		{StepAnswer, "It gets a whole answer", "It gets no whole answer"},
	} {
		s := &steps[i]
		if s.ID, s.Title = name[0], name[1]; s.State == Failed {
			if s.Title, broken = name[2], true; s.Finding == RenewalsStopped {
				s.Title = "Customers do not renew"
			} else if turnsClientsAway(s.Finding) {
				s.Title = "Customers may get no lease"
			}
		} else if broken = broken || s.Cure != ""; broken { // an unknown step with a cure has a reason for doubt
			s.State = Unknown
		}
	}
	return steps
}

// failedStep returns a Step in the state Failed. Its cure and commands come from the rule that has this id.
func failedStep(id, evidence string) Step {
	f := New(id, &Finding{})
	return Step{State: Failed, Evidence: evidence, Finding: id, Cure: f.GetCure(), Commands: f.GetCommands()}
}

// stepFailedByProblem returns a failed step that describes a problem of the relay.
func stepFailedByProblem(report *adminv1.RelayReport, r *adminv1.Relay, p *adminv1.RelayProblem) Step {
	f := New(RuleOf(p.GetKind()), explainProblem(report, r, p))
	step := Step{State: Failed, Evidence: f.GetEvidence(), Short: Got(p.GetQuery()), Finding: f.GetId(), Cure: f.GetCure(), Commands: f.GetCommands()}
	switch p.GetKind() {
	case adminv1.RelayProblem_HIDDEN, adminv1.RelayProblem_EMPTY, adminv1.RelayProblem_SHARED:
	case adminv1.RelayProblem_REFUSED, adminv1.RelayProblem_UNASKED:
		step.isPast = p.GetAllowedNow() || f.GetSeverity() == Note || p.GetQuery().GetKind() == adminv1.RelayQuery_SUBSCRIPTION
	default:
		step.isPast = true
	}
	if p.GetKind() == adminv1.RelayProblem_HIDDEN {
		step.Short = "it would lack " + formatLeases(p.GetLeases())
	} else if p.GetLeases() > 0 {
		step.Short = "it lacks " + formatLeases(p.GetLeases())
	} else if p.GetKind() == adminv1.RelayProblem_SHARED {
		step.Short = "another relay has the same relay-id"
	}
	return step
}

// stepFailedByFinding returns a failed step for the first finding that has one of the ids and can affect the relay. It returns false if
// there is no such finding.
func stepFailedByFinding(r *adminv1.Relay, findings []*Finding, ids ...string) (Step, bool) {
	for _, f := range findings {
		aboutAllRelays := f.GetAbout() == Cluster || f.GetAbout() == Node && f.GetSeverity() == Critical
		aboutThisRelay := f.GetAbout() == Relay && f.GetSubject() == r.GetName()
		aboutItsSource := f.GetAbout() == Source && slices.Contains(r.GetSources(), f.GetSubject())
		concerns := aboutAllRelays || aboutThisRelay || aboutItsSource
		if f.GetId() == SourceInDoubt {
			usesIPv4 := r.GetLeasesIpv4() > 0 || slices.ContainsFunc(r.GetQueries(), (*adminv1.RelayQuery).GetIpv4)
			concerns = concerns && f.GetSeverity() != Note && usesIPv4
		}
		if concerns && slices.Contains(ids, f.GetId()) {
			return stepOfFinding(f), true
		}
	}
	return Step{}, false
}

func stepOfFinding(f *Finding) Step {
	return Step{State: Failed, Evidence: f.GetTitle() + ": " + f.GetEvidence(), Short: f.GetTitle(), Finding: f.GetId(), Cure: f.GetCure(), Commands: f.GetCommands()}
}

// ConcernsRelays reports whether a finding that is not about a relay can still prevent relays from getting leases.
func ConcernsRelays(f *Finding) bool {
	aboutLeases := f.GetAbout() == Source || f.GetId() == LeasesNoRelayData || f.GetId() == SubnetGone || f.GetId() == PoolExhausted
	return f.GetAbout() != Relay && (f.GetSeverity() == Critical || f.GetSeverity() == Warning && aboutLeases)
}

// manyUnrenewed is the minimum number of a relay's leases that must be near their end before a fault is suspected. They must also be more than
// half of the relay's leases. A smaller number may belong to clients that were switched off.
const manyUnrenewed = 10

func leasesStep(report *adminv1.RelayReport, r *adminv1.Relay, findings []*Finding) Step {
	if step, ok := stepFailedByServer(r, findings); ok {
		return step
	}
	if step, ok := stepFailedByStall(report, r, findings); ok {
		return step
	}
	if step, ok := stepFailedByFinding(r, findings, SourceUnfed, SourceUnreadable, SourceInDoubt, SourceSilent, SourceLagging, LeasesFalling, LeasesOverdue,
		SourceUnstored, SourceLostLeases, SourcesDisagree); ok {
		return step
	}
	for _, l := range r.GetLinks() {
		if l.GetPoolUsed() >= 1 {
			step := failedStep(PoolFull, "the pools of its link "+l.GetPrefix()+" are full, so new customers get no lease")
			if i := slices.IndexFunc(l.GetPoolUse(), isFullOfDeclined); i >= 0 {
				step.Evidence, step.Cure = step.Evidence+": "+PoolUse(l.GetPoolUse()[i]), cureDeclined
			}
			return step
		}
	}
	if step, ok := stepFailedByFinding(r, findings, SourceUnproven); ok {
		step.State = Unknown
		return step
	}
	if n := r.GetUnrenewed(); n >= manyUnrenewed && 2*n > r.GetLeases() {
		return Step{State: Unknown, Evidence: fmt.Sprintf("%d of its %s should have been renewed by now", n, formatLeases(r.GetLeases())),
			Cure: "Its clients reach no DHCP server, or one that has no agent.", Commands: []string{"leasehold sources"}}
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
		return Step{State: Unknown, Evidence: "the node has not counted its leases yet"}
	case all == 0:
		return Step{State: Failed, Evidence: none + sourceHint(findings), Cure: "Start an agent beside the DHCP server.", Commands: []string{"leasehold sources"}}
	case r.GetLeases() == 0:
		return Step{State: Unknown, Evidence: "the cluster has " + formatLeases(all) + ", but nothing shows which are this relay's" + sourceHint(findings)}
	}
	text := fmt.Sprintf("%s, by its %s", formatLeases(r.GetLeases()), r.GetMatchedBy())
	if r.GetLeasesIpv4() > 0 {
		text = RelayLeases(r) + ", by its " + r.GetMatchedBy()
	}
	if len(r.GetSources()) > 0 {
		text += ", from " + formatNames(r.GetSources(), len(r.GetSources()))
	}
	return Step{State: Passed, Evidence: text}
}

// sourceHint returns a line for a relay without known leases, if a source is in trouble. Nothing shows that it is this relay's source, so
// the line blames none.
func sourceHint(findings []*Finding) string {
	if !slices.ContainsFunc(findings, func(f *Finding) bool { return f.GetAbout() == Source && ConcernsRelays(f) }) {
		return ""
	}
	return "\nleasehold doctor names a source in trouble; it is unknown whether that one serves this relay"
}

func relayDataStep(report *adminv1.RelayReport, r *adminv1.Relay, findings []*Finding) Step {
	if step, ok := stepFailedByFinding(r, findings, SourceNoRelayData); ok {
		return step
	}
	for _, l := range report.GetLinksWithoutRelayData() {
		if link, err := netip.ParsePrefix(l.GetPrefix()); err == nil && (isOnLink(r, link) || l.GetRelay() == r.GetName()) {
			return failedStep(LeasesNoRelayData, describeLinkWithoutRelayData(l))
		}
	}
	switch counts := report.GetCounts(); {
	case AsksOnlyIPv4(r):
		return option82Step(counts.GetIpv4())
	case r.GetWithoutRelayData() >= minWithoutRelayData:
		return failedStep(LeasesNoRelayData, formatLeases(r.GetWithoutRelayData())+" on its links have no relay data")
	case counts.GetLeases() == 0:
		return Step{State: Unknown}
	case counts.GetWithoutRelayData() == 0:
		return Step{State: Passed, Evidence: "for all leases"}
	case counts.GetWithoutRelayData() == counts.GetLeases():
		return failedStep(LeasesNoRelayData, WithoutRelayData(counts))
	case r.GetWithoutRelayData() > 0:
		return Step{State: Unknown, Evidence: "not for " + formatLeases(r.GetWithoutRelayData()) + " on its links; those clients may need no relay"}
	case r.GetLeases() == 0:
		return Step{State: Unknown, Evidence: WithoutRelayData(counts)}
	default:
		return Step{State: Passed, Evidence: "for all leases on its known links; elsewhere " + WithoutRelayData(counts)}
	}
}

func reachesStep(report *adminv1.RelayReport, r *adminv1.Relay) Step {
	if p := ProblemOf(r, adminv1.RelayProblem_NO_ROUTE); p != nil {
		step := stepFailedByProblem(report, r, p)
		step.Short = ""
		return step
	}
	moved := ProblemOf(r, adminv1.RelayProblem_MOVED)
	for _, other := range report.GetTroubled() {
		if p := ProblemOf(other, adminv1.RelayProblem_STRANGER); len(r.GetQueries()) == 0 && slices.Contains(p.GetNames(), r.GetName()) {
			moved = p
		}
	}
	if q := moved.GetQuery(); q != nil {
		return Step{State: Failed, Finding: RelayUnknown, Short: q.GetFrom() + " asks for its leases, and is refused",
			Evidence: "The newest query for its leases came from another address.\n" + queryInWords(report, q) + "\n" + resultInWords(q),
			Cure:     "That is no proof. If the address is this relay's, add it:", Commands: []string{shell.Command("leasehold relays add %s %s", r.GetName(), q.GetFrom())}}
	}
	if len(r.GetQueries()) == 0 {
		return Step{State: Unknown, Finding: RelayNeverAsked, Cure: NeverAsked,
			Evidence: "no query has arrived from it since a node last started or stopped, at " + time.UnixMilli(report.GetSinceMs()).UTC().Format("2006-01-02 15:04 MST")}
	}
	q := r.GetQueries()[0]
	last := fmt.Sprintf("%s, %s ago", q.GetNode(), Span(max(milliseconds(report.GetNowMs()-q.GetLastMs()), 0)))
	if r.GetQuiet() {
		return Step{State: Unknown, Evidence: last + "; no query since", Finding: RelayQuiet, Cure: quietCure}
	}
	return Step{State: Passed, Evidence: last}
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
	case adminv1.RelayProblem_HIDDEN, adminv1.RelayProblem_UNASKED, adminv1.RelayProblem_UNSENT:
		return RelayIncomplete
	case adminv1.RelayProblem_NO_ROUTE:
		return RelayNoRoute
	case adminv1.RelayProblem_SHARED:
		return RelayIDShared
	case adminv1.RelayProblem_CERTIFICATE:
		return RelayCertificate
	case adminv1.RelayProblem_STRANGER, adminv1.RelayProblem_MOVED:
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
		step := failedStep(RelayUnknown, "It is not in the policy.\n"+Evidence(report, r, &adminv1.RelayProblem{Query: q}))
		step.Short, step.Commands = "it is not in the policy", []string{AddRelay(q.GetFrom())}
		return step
	}
	if p := ProblemOf(r, adminv1.RelayProblem_REFUSED, adminv1.RelayProblem_LIMIT); p != nil {
		return stepFailedByProblem(report, r, p)
	}
	if p := ProblemOf(r, adminv1.RelayProblem_HIDDEN); rehearsalOf(r, p).GetRefusal() != "" {
		return stepFailedByProblem(report, r, p)
	}
	if p := ProblemOf(r, adminv1.RelayProblem_CERTIFICATE); p != nil {
		return Step{State: Unknown, Evidence: Evidence(report, r, p)}
	}
	if !slices.ContainsFunc(r.GetAnswers(), func(a *adminv1.RelayAnswer) bool { return wasAdmitted(a.GetQuery()) }) {
		return Step{State: Unknown, Evidence: "the policy allows its address"}
	}
	return Step{State: Passed, Evidence: "its last query was accepted"}
}

func wasAdmitted(q *adminv1.RelayQuery) bool {
	return gotWholeAnswer(q) || q.GetEnd() == adminv1.RelayQuery_CUT_OFF || q.GetEnd() == adminv1.RelayQuery_UNANSWERED
}

// MatchedByLink is the value in Relay.matched_by for leases that are assigned to a relay only because they are on the relay's links.
const MatchedByLink = "link"
