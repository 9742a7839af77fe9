package diagnose

import (
	"fmt"
	"slices"
	"strings"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// answerStep checks whether a relay got all its leases. The step passes only if the newest answer in each address family shows this. An answer
// over UDP counts neither for nor against the relay.
func answerStep(report *adminv1.RelayReport, r *adminv1.Relay, findings []*Finding) Step {
	if step, ok := stepFailedByFinding(r, findings, NoQuorum, NodeDown); ok {
		return step
	}
	if p := ProblemOf(r, adminv1.RelayProblem_EMPTY, adminv1.RelayProblem_HIDDEN, adminv1.RelayProblem_CUT_OFF, adminv1.RelayProblem_UNANSWERED,
		adminv1.RelayProblem_UNASKED, adminv1.RelayProblem_UNSENT, adminv1.RelayProblem_SHARED,
		adminv1.RelayProblem_GONE, adminv1.RelayProblem_DATA_MISSING, adminv1.RelayProblem_BEHIND); p != nil {
		return stepFailedByProblem(report, r, p)
	}
	if len(r.GetAnswers()) == 0 {
		return Step{State: Unknown, Evidence: "no node remembers an answer to the relay itself"}
	}
	var lines []string
	shown, doubted := false, false
	for _, a := range r.GetAnswers() {
		q, doubt := a.GetQuery(), explainDoubt(r, a)
		line := formatAnswer(a)
		if has := leasesInFamily(r, q.GetIpv4()); has > 0 {
			line += fmt.Sprintf("; it has %d now", has)
		}
		if lines = append(lines, line); doubt != "" {
			lines = append(lines, doubt)
		}
		shown, doubted = shown || doubt == "", doubted || doubt != "" && q.GetKind() != adminv1.RelayQuery_UDP
	}
	if ProblemOf(r, adminv1.RelayProblem_RELAY_DATA_UNASKED) != nil {
		lines = append(lines, "the answer had no relay data (option 47)")
	}
	if !shown || doubted {
		return Step{State: Unknown, Evidence: strings.Join(lines, "\n")}
	}
	return Step{State: Passed, Evidence: strings.Join(lines, "\n")}
}

// gotWholeAnswer reports whether a query got its whole answer. NotConfigured, for an unknown link, is a whole answer too.
func gotWholeAnswer(q *adminv1.RelayQuery) bool {
	return q.GetEnd() == adminv1.RelayQuery_COMPLETE || q.GetEnd() == adminv1.RelayQuery_RUNNING || q.GetStatus() == dhcpv6.StatusNotConfigured.String()
}

// explainDoubt explains why an answer does not prove that the relay has its leases. It returns "" if the answer proves it.
func explainDoubt(r *adminv1.Relay, a *adminv1.RelayAnswer) string {
	q := a.GetQuery()
	has, sent := leasesInFamily(r, q.GetIpv4()), max(a.GetSent(), q.GetLeases())
	subscribed := !q.GetIpv4() && slices.ContainsFunc(r.GetQueries(), func(o *adminv1.RelayQuery) bool {
		hasAskedSince := AsksForChanges(o) && gotWholeAnswer(o) && !q.GetNarrowed() && o.GetLastMs() > q.GetLastMs()
		return !o.GetTrial() && (o.GetEnd() == adminv1.RelayQuery_RUNNING || hasAskedSince)
	})
	switch {
	case !gotWholeAnswer(q):
		return "no node remembers an answer since"
	case a.GetMissing() > 0:
		return "that leaves out " + formatLeases(a.GetMissing()) + " of its own"
	case len(a.GetHiddenOptions()) > 0:
		return fmt.Sprintf("sensitive_options in the policy hides option %d, which says where a customer is", a.GetHiddenOptions()[0])
	case q.GetKind() == adminv1.RelayQuery_UDP:
		return "over UDP, nodes cannot see whether an answer arrives"
	case subscribed && (has > 0 || q.GetType() == ""):
	case a.GetAttempts() > 2:
		return fmt.Sprintf("it asked %d nodes for the same: unless it always does, it drops the answers, as at a timeout or a full table", a.GetAttempts())
	case q.GetNarrowed() && sent < has:
		return "it asked only for a span of time, or only for one link"
	case sent == 0:
		return "its last query found no lease"
	case a.GetSent() == 0:
		return "it asks only for single customers"
	}
	return ""
}

// formatAnswer describes in a few words what a relay got in one address family.
func formatAnswer(a *adminv1.RelayAnswer) string {
	family := "IPv6: "
	if a.GetQuery().GetIpv4() {
		family = "IPv4: "
	}
	if a.GetSent() > 0 && gotWholeAnswer(a.GetQuery()) {
		return family + "got " + formatLeases(a.GetSent())
	}
	return family + Got(a.GetQuery())
}

// Results says on one line what a relay got in each family.
func Results(r *adminv1.Relay) string {
	var parts []string
	for _, a := range r.GetAnswers() {
		parts = append(parts, formatAnswer(a))
	}
	return strings.Join(parts, "; ")
}

func leasesInFamily(r *adminv1.Relay, ipv4 bool) uint64 {
	if ipv4 {
		return r.GetLeasesIpv4()
	}
	return r.GetLeases() - r.GetLeasesIpv4()
}

// RelayLeases says how many leases a relay has in each family; "-" if none is known to be its own.
func RelayLeases(r *adminv1.Relay) string {
	switch six, four := leasesInFamily(r, false), leasesInFamily(r, true); {
	case six+four == 0:
		return "-"
	case four == 0:
		return fmt.Sprint(six)
	case six == 0:
		return fmt.Sprintf("%d IPv4", four)
	default:
		return fmt.Sprintf("%d IPv6, %d IPv4", six, four)
	}
}
