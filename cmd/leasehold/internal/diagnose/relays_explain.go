package diagnose

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/leasehold/leasehold/internal/shell"
	"github.com/leasehold/leasehold/internal/wording"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// explainProblem returns the finding about a relay's problem, without its title.
func explainProblem(report *adminv1.RelayReport, r *adminv1.Relay, p *adminv1.RelayProblem) *Finding {
	q := p.GetQuery()
	f := &Finding{Subject: r.GetName(), Evidence: Evidence(report, r, p), Customers: cmp.Or(p.GetLeases(), leasesInFamily(r, q.GetIpv4()))}
	if f.GetCustomers() == 0 { // it may be the relay of any lease that nobody asks for
		f.Customers = report.GetUnaskedLeases()
	}
	f.Cure, f.Commands = cureOf(r, p)
	if q.GetIpv4() {
		f.Effect = effectIPv4Blocked
	}
	if q.GetKind() == adminv1.RelayQuery_SUBSCRIPTION && p.GetKind() == adminv1.RelayProblem_REFUSED {
		f.Severity, f.Effect = Warning, "The relay does not learn of changes. Its bulk queries are not affected."
	}
	if isUnproven(report, r, p) {
		f.Severity = Note
	}
	return f
}

// cureOf returns the advice for one problem of a relay, and the commands that the operator should run. It returns "" if the rule's own Cure
// text should be used.
func cureOf(r *adminv1.Relay, p *adminv1.RelayProblem) (string, []string) {
	q, stanza := p.GetQuery(), "the stanza "+cmp.Or(r.GetEntry(), "of the relay")
	look := []string{shell.Command("leasehold relays %s", r.GetName())}
	edit := []string{"leasehold policy get > policy.yaml", "leasehold policy apply policy.yaml"}
	switch p.GetKind() {
	case adminv1.RelayProblem_REFUSED:
		if p.GetAllowedNow() {
			return "The policy allows this query now, but the relay has got nothing yet. Make it ask again.", look
		}
		return cureOfRefusal(q, stanza, look, edit)
	case adminv1.RelayProblem_LIMIT:
		own, general := "max_connections", "the limit that is named above"
		switch q.GetKind() {
		case adminv1.RelayQuery_UDP:
			own, general = "rate", "udp.rate"
		case adminv1.RelayQuery_SUBSCRIPTION:
			own, general = "max_subscriptions", "active.max_subscriptions, or active.max_subscriptions_per_requestor,"
		}
		if p.GetOwnLimit() {
			return "Raise " + own + " in " + stanza + ":", edit
		}
		return "Raise " + general + " in each node's file. Then, on each node:", []string{"systemctl reload leasehold"}
	case adminv1.RelayProblem_CUT_OFF:
		if IsPartial(q) || q.GetKind() == adminv1.RelayQuery_CONNECTION {
			return "When a node is ready and the agents are back, make the relay ask again. This lists all relays, those in trouble first:", []string{"leasehold relays"}
		}
		if q.GetStatus() != "" {
			return "The node has ended the answer, for the reason above. When that is over, make the relay ask again.", look
		}
		return "If nothing has arrived, check the MTU and the filters on the way to the relay. If it closes early, raise its own timeout or limit. If it reads slowly, raise bulk.data_timeout and bulk.max_view_age. Then make it ask again.", look
	case adminv1.RelayProblem_EMPTY:
		if q.GetType() == "link-address" {
			return "Make the relay ask by the link-address that it puts into its clients' messages. The known links:", []string{"leasehold links"}
		}
		return "Make the relay ask by the relay-id that it puts into its clients' messages. The relay-ids in leases:", []string{"leasehold relays"}
	case adminv1.RelayProblem_HIDDEN:
		return cureOfRehearsal(rehearsalOf(r, p), edit)
	case adminv1.RelayProblem_UNASKED:
		return "Make the relay ask for all of its links, or by the relay-id that it puts into every client's messages. If these leases are another relay's, give this one's relay-id:",
			[]string{"leasehold relays add NAME ADDRESS --relay-id HEX"}
	case adminv1.RelayProblem_UNSENT:
		return "Make the relay ask again: it would get them now.", look
	}
	return "", nil
}

// RetryIPv4 is the longest time that a DHCPv4 requestor waits before it repeats a query that got no answer (RFC 4388 6.6). So only an answer
// that comes later than that after a failure shows that the failure has ended.
const RetryIPv4 = 70 * time.Second

func cureOfRefusal(q *adminv1.RelayQuery, stanza string, look, edit []string) (string, []string) {
	subscribes, restart := q.GetKind() == adminv1.RelayQuery_SUBSCRIPTION, []string{"systemctl restart leasehold"}
	switch status := q.GetStatus(); {
	case q.GetEnd() == adminv1.RelayQuery_HANDSHAKE, q.GetStranger():
		return "The relay and the nodes' tls.mode must agree on TLS. With TLS, it needs a valid certificate from tls.requestor_ca, and must trust the nodes' (docs/tls.md).", look
	case subscribes && status == dhcpv6.StatusNotSupported.String():
		return "Set active.enabled: true in each node's file, and active.insecure: true if the relay has no TLS. Then, on one node after the other:", restart
	case wording.IsActiveNeedsTLS(q.GetReason()):
		return "Let the relay use TLS, or set active.insecure: true in each node's file. Then, on one node after the other:", restart
	case status != dhcpv6.StatusNotAllowed.String() && q.GetKind() == adminv1.RelayQuery_UDP && q.GetIpv4():
		return fmt.Sprintf("Correct what is named above. The finding ends with an answer more than %.0f s after the last refused query.", RetryIPv4.Seconds()), look
	case status != dhcpv6.StatusNotAllowed.String():
		return "Correct what is named above. The finding ends with the relay's next answer.", look
	case subscribes:
		return "In " + stanza + ", remove active: refuse, or allow this subscription in query_types:", edit
	case q.GetKind() == adminv1.RelayQuery_UDP && !q.GetIpv4() && q.GetType() != "address" && q.GetType() != "client-id":
		return "Make the relay send this query over TCP (bulk leasequery).", look
	case q.GetIpv4():
		return "In " + stanza + ", add " + q.GetType() + " to query_types, or its IPv4 links to restricted:", edit
	}
	return "Add " + q.GetType() + " to query_types in " + stanza + ":", edit
}

// Evidence describes the facts that show a relay's problem, in one or more lines.
func Evidence(report *adminv1.RelayReport, r *adminv1.Relay, p *adminv1.RelayProblem) string {
	q, names := p.GetQuery(), formatNames(p.GetNames(), len(p.GetNames()))
	text := queryInWords(report, q) + " " + resultInWords(q)
	switch kind := p.GetKind(); {
	case kind == adminv1.RelayProblem_CERTIFICATE:
		return "The certificate that it last showed is valid until " + time.UnixMilli(p.GetSinceMs()).UTC().Format("2006-01-02 15:04 MST") + "."
	case kind == adminv1.RelayProblem_NO_ROUTE:
		return "The route to " + q.GetFrom() + " is gone on " + names + "."
	case p.GetUncertain():
		text += fmt.Sprintf("\nThis time it did not ask for %s. If it has restarted, it lacks %d of its leases.", names, p.GetLeases())
	case kind == adminv1.RelayProblem_DATA_MISSING:
		text += fmt.Sprintf("\nIt got DataMissing %s ago, and has sent no bulk query since.", Span(milliseconds(report.GetNowMs()-p.GetSinceMs())))
	case kind == adminv1.RelayProblem_EMPTY && q.GetIpv4():
		text += "\n" + noSuchRelayID4(countsFor(report, q))
	case kind == adminv1.RelayProblem_EMPTY && q.GetType() == "relay-id":
		text += "\n" + NoSuchRelayID(report.GetCounts())
	case kind == adminv1.RelayProblem_HIDDEN:
		return describeRehearsals(&adminv1.Relay{Rehearsals: []*adminv1.Rehearsal{rehearsalOf(r, p)}})
	case kind == adminv1.RelayProblem_UNASKED && q.GetType() == "relay-id":
		text += fmt.Sprintf("\n%d of its leases, on %s, have another relay-id or none.", p.GetLeases(), names)
	case kind == adminv1.RelayProblem_UNASKED:
		text += fmt.Sprintf("\nIt did not ask for %s, with %d of its leases.", names, p.GetLeases())
	case kind == adminv1.RelayProblem_UNSENT:
		text += fmt.Sprintf("\nIts clients had at least %d more by then. The cluster got these later, or the policy hid them.", p.GetLeases())
	case kind == adminv1.RelayProblem_SHARED:
		text += "\nThis relay-id is also that of " + names + "."
	case kind == adminv1.RelayProblem_STRANGER && names != "":
		text += "\nIt asks for the leases of " + names + "."
	case kind == adminv1.RelayProblem_STRANGER && r.GetLeases() > 0:
		text += "\nIt seems to be the relay of " + formatLeases(r.GetLeases()) + "."
	}
	return text
}

func queryInWords(report *adminv1.RelayReport, q *adminv1.RelayQuery) string {
	verb := map[adminv1.RelayQuery_Kind]string{adminv1.RelayQuery_SUBSCRIPTION: "subscribed", adminv1.RelayQuery_CONNECTION: "connected", adminv1.RelayQuery_UDP: "asked over UDP"}
	text := fmt.Sprintf("%s ago, %s %s at %s", Span(max(milliseconds(report.GetNowMs()-q.GetLastMs()), 0)), q.GetFrom(), cmp.Or(verb[q.GetKind()], "asked"), q.GetNode())
	if q.GetIpv4() {
		text += " for IPv4 leases"
	}
	if q.GetType() != "" && q.GetType() != "all" {
		text = strings.TrimSpace(text + " by " + q.GetType() + " " + q.GetValue())
	}
	if q.GetTrial() {
		text += " (trial)"
	}
	return text + "."
}

func resultInWords(q *adminv1.RelayQuery) string {
	text := "It was refused"
	switch q.GetEnd() {
	case adminv1.RelayQuery_COMPLETE:
		return "It got " + formatLeases(q.GetLeases()) + "."
	case adminv1.RelayQuery_RUNNING:
		return "Changes reach it with a delay of " + Span(milliseconds(q.GetDelayMs())) + "."
	case adminv1.RelayQuery_UNANSWERED:
		text = "It got no answer"
	case adminv1.RelayQuery_CUT_OFF:
		if lacking, ok := strings.CutPrefix(q.GetReason(), wording.Unwatched); ok {
			return "It got a partial answer with " + formatLeases(q.GetLeases()) + ": no agent was watching" + strings.Split(lacking, ",")[0] + "."
		}
		if IsPartial(q) {
			return "It got a partial answer with " + formatLeases(q.GetLeases()) + ", because the node was not in touch with a leader."
		}
		text = "The answer was cut off"
	default:
		if q.GetStatus() != "" {
			text += " with " + q.GetStatus()
		}
	}
	if q.GetCount() > 1 {
		text += fmt.Sprintf(", %d times", q.GetCount())
	}
	return strings.TrimSuffix(text+": "+q.GetReason(), ": ") + "."
}
