package diagnose

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/shell"
	"github.com/leasehold/leasehold/internal/wording"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// How long a relay's problem must last before it causes a finding. A relay that loses its node needs some time to ask another node.
const (
	retryGrace       = 10 * time.Second
	resubscribeGrace = 30 * time.Second
	maxDelay         = time.Minute
)

const effectNoRoutes = "After a restart the relay does not learn its leases, so its customers have no route until they renew."

func relayRules() []Rule {
	return []Rule{{
		ID: "nobody-allowed", About: Cluster, Severity: Critical, Alert: time.Minute, Find: nobodyAllowed,
		Means: "The cluster has leases, and its policy has neither a relay nor a stanza.", Effect: "Every query is refused. " + effectNoRoutes,
		Cure: "Add each relay, with the address that it asks from:", Commands: []string{"leasehold relays add NAME ADDRESS"},
	}, {
		ID: RelayRefused, About: Relay, Severity: Critical, Alert: time.Minute, Find: findRelayProblems(adminv1.RelayProblem_REFUSED, 0, "%s is refused"),
		Means: "A relay that the policy has got an error status, or its TLS handshake failed, and it has had no answer since.", Effect: effectNoRoutes,
		Cure: "Correct the relay's query or certificate, or its stanza in the policy. The finding ends with its next answer; for DHCPv4 over UDP, with an answer more than 70 s after the last refusal.",
	}, {
		ID: RelayLimit, About: Relay, Severity: Critical, Alert: time.Minute, Find: findRelayProblems(adminv1.RelayProblem_LIMIT, retryGrace, "%s is refused at a limit"),
		Means: "A relay's connection or subscription was refused at a limit, and no node has accepted it for 10 s.", Effect: effectNoRoutes,
		Cure: "Raise the limit in each node's file, and reload: bulk.max_connections, active.max_subscriptions, udp.rate, or that of the relay's stanza.",
	}, {
		ID: RelayCutOff, About: Relay, Severity: Critical, Alert: 2 * time.Minute, HiddenBy: []string{NoQuorum},
		Find:  findRelayProblems(adminv1.RelayProblem_CUT_OFF, retryGrace, "%s did not get its whole answer"),
		Means: "An answer by relay-id or link-address was partial or ended early, or a starting node turned the relay away. No node has completed an answer for 10 s.", Effect: "The relay has no route for the customers that were not sent.",
		Cure: "Make the relay ask again. If it reads slowly, raise bulk.data_timeout and bulk.max_view_age.",
	}, {
		ID: RelayUnanswered, About: Relay, Severity: Note, HiddenBy: []string{NoQuorum},
		Find:  findRelayProblems(adminv1.RelayProblem_UNANSWERED, retryGrace, "%s gets no answer for some IPv4 addresses"),
		Means: "Nodes leave DHCPv4 queries without an answer, because the cluster may have missed a lease. A finding about a source has the cause.", Effect: effectIPv4Blocked,
		Cure: "Look which source of IPv4 leases is in doubt, and start its agent:", Commands: []string{"leasehold sources"},
	}, {
		ID: RelayEmpty, About: Relay, Severity: Warning, Alert: 5 * time.Minute, Find: findRelayProblems(adminv1.RelayProblem_EMPTY, 0, "%s gets an empty answer"),
		Means:  "A relay asks by a relay-id that no lease has, or only for links that are not known. It is a note if no lease can be the relay's.",
		Effect: effectNoRoutes,
		Cure:   "Make the relay ask by the relay-id or link-address that it puts into its clients' messages, and let the DHCP server store relay data.",
	}, {
		ID: RelayIncomplete, About: Relay, Severity: Warning, Alert: 5 * time.Minute, Find: relayIncomplete,
		Means:  "The cluster has leases of a relay that it does not get. A rehearsal shows that its stanza hides them or refuses its query, or that they lack its relay-id. Or its queries do not select them, or its answer lacked them.",
		Effect: "After a restart the relay has no route for these customers until they renew.",
		Cure:   "Correct its stanza or its queries, and make it ask again.",
	}, {
		ID: RelayIDShared, About: Relay, Severity: Warning, Alert: 5 * time.Minute, Find: findRelayProblems(adminv1.RelayProblem_SHARED, 0, "%s asks by another relay's relay-id"),
		Means: "Two relays ask by one relay-id, as after a configuration was copied. It is a note if some relay asks for every lease.", Effect: effectNoRoutes,
		Cure: "Give each relay its own relay-id. If the addresses are those of one relay or pair, name them together:", Commands: []string{"leasehold relays add NAME ADDRESS ADDRESS"},
	}, {
		ID: RelayCertificate, About: Relay, Severity: Warning, Alert: 5 * time.Minute, HiddenBy: []string{RelayRefused},
		Find:   findRelayProblems(adminv1.RelayProblem_CERTIFICATE, 0, "%s needs a new certificate"),
		Means:  "The certificate of a relay's last handshake ends within two days, or within 30 days and in the last quarter of its lifetime.",
		Effect: "When it has ended, the relay is refused. " + effectNoRoutes,
		Cure:   "Give the relay a new certificate (docs/tls.md). The finding ends when it connects with that.",
	}, {
		ID: RelayNoRoute, About: Relay, Severity: Warning, Alert: 5 * time.Minute, Find: findRelayProblems(adminv1.RelayProblem_NO_ROUTE, 0, "Nodes have no route to %s"),
		Means: "A node has lost its route to a relay that has asked it, and that has leases.", Effect: effectNoRoutes,
		Cure: "Look whether the relay is up, and repair the routes of the nodes' machines.",
	}, {
		ID: RelayQuiet, About: Cluster, Severity: Note, Find: relayQuiet,
		Means:  "Relays have no subscription, and have not asked for a minute. That is normal for those that ask only when they start.",
		Effect: "Nodes cannot see a restart after which no query arrives.", Cure: quietCure, Commands: []string{"leasehold relays"},
	}, {
		ID: RelayGone, About: Relay, Severity: Warning, Alert: 5 * time.Minute, HiddenBy: []string{NoQuorum, RelayLimit, RelayRefused},
		Find:  findRelayProblems(adminv1.RelayProblem_GONE, resubscribeGrace, "%s is no longer subscribed"),
		Means: "A relay's subscription ended 30 s ago or more, and it has none at any node.", Effect: "The relay does not learn of changes.",
		Cure: "Look whether the relay runs, and reaches port 547 (TCP) of all nodes. If it is gone for good, remove it from the policy.",
	}, {
		ID: RelayBehind, About: Relay, Severity: Warning, Alert: 5 * time.Minute, Find: relayBehind,
		Means: "Changes have waited a minute for a subscriber, or it got DataMissing and sent no bulk query within a minute.", Effect: "The relay has routes that are out of date.",
		Cure: "Look at the relay's load and at the network. After DataMissing it must ask for all of its leases; a longer active.catch_up makes that rarer.",
	}, {
		ID: RelayUnknown, About: Cluster, Severity: Note, Find: relayUnknown,
		Means: "An address that the policy does not allow has asked. Anybody can send a packet, so this is never more than a note.", Effect: "If it is a relay of yours, its customers have no route after its restart.",
		Cure: "If the address is yours, add it:",
	}, {
		ID: RelayNeverAsked, About: Cluster, Severity: Note, Find: relayNeverAsked,
		Means:  "No node remembers a query of a relay in the policy, or of one that leases came through. Many relays ask only when they start, and nodes forget at a restart.",
		Effect: "That is so only if the relay has tried to ask.", Cure: NeverAsked, Commands: []string{"leasehold relays"},
	}, {
		ID: RelayDataUnasked, About: Cluster, Severity: Note, Find: relayDataUnasked,
		Means:  "A relay's bulk query did not ask for relay data (option 47), so its answer had none.",
		Effect: "A relay that needs the interface-id to find a customer's port cannot make the route.",
		Cure:   "If the relay needs relay data and cannot ask for it, set relay_data: always in the policy.",
	}}
}

// NeverAsked says what to do about a relay of which no query has arrived.
const NeverAsked = "If the relay has tried, a firewall is the usual cause: open port 547 (for DHCPv4: 67), TCP and UDP, from the relay to every node. Also check which servers it asks."

const quietCure = "If a relay has restarted since its last query: look for a firewall on port 547 (for DHCPv4: 67), and whether it is still set to ask all nodes. " +
	"If that query came after its restart: look whether each of its DHCP servers has an agent."

func relayQuiet(o *adminv1.Overview) []*Finding {
	if n := o.GetRelays().GetQuiet(); n > 0 {
		return []*Finding{{Title: "Nothing new is known of " + binding.FormatCount(uint64(n), "relay", "relays"), Size: sizeNoCustomer,
			Evidence: "no subscription, and no query in the last minute"}}
	}
	return nil
}

// findRelayProblems returns a function for Rule.Find. The function reports each relay whose problem of this kind has lasted for the duration
// grace or longer. title is a format with a %s for the relay's name.
func findRelayProblems(kind adminv1.RelayProblem_Kind, grace time.Duration, title string) func(*adminv1.Overview) []*Finding {
	return func(o *adminv1.Overview) (out []*Finding) {
		report := o.GetRelays()
		for _, r := range report.GetTroubled() {
			p := ProblemOf(r, kind)
			if p == nil || grace > 0 && milliseconds(report.GetNowMs()-p.GetSinceMs()) < grace {
				continue
			}
			f := explainProblem(report, r, p)
			f.Title = fmt.Sprintf(title, r.GetName())
			out = append(out, f)
		}
		return out
	}
}

// isUnproven reports whether a problem should be only a note, because it may not come from a real relay, or may affect no customer.
func isUnproven(report *adminv1.RelayReport, r *adminv1.Relay, p *adminv1.RelayProblem) bool {
	triesNextNode := p.GetKind() == adminv1.RelayProblem_CUT_OFF || p.GetKind() == adminv1.RelayProblem_GONE || p.GetKind() == adminv1.RelayProblem_LIMIT
	switch q := p.GetQuery(); {
	case triesNextNode && slices.ContainsFunc(report.GetNodes(), (*adminv1.RelayWitness).GetRuns): // a node that sent no records may have answered, as during an upgrade
		return true
	case p.GetKind() == adminv1.RelayProblem_HIDDEN, p.GetKind() == adminv1.RelayProblem_CERTIFICATE, p.GetKind() == adminv1.RelayProblem_NO_ROUTE:
		return false
	case p.GetUncertain():
		return true
	case p.GetKind() == adminv1.RelayProblem_SHARED:
		return report.GetUnaskedLeases() == 0
	case q.GetStranger() && r.GetLeases() == 0: // anybody can show a certificate with the relay's name
		return true
	case q.GetKind() == adminv1.RelayQuery_UDP: // anybody can send a datagram with the relay's address
		return true
	case q.GetKind() == adminv1.RelayQuery_CONNECTION: // it may be `leasehold query`, which soon gives up
		return !r.GetConfigured() && r.GetLeases() == 0 && (milliseconds(q.GetLastMs()-q.GetFirstMs()) < resubscribeGrace || q.GetCount() < 10)
	case p.GetKind() == adminv1.RelayProblem_EMPTY: // a relay without customers rightly gets nothing
		return r.GetLeases() == 0 && !hasUnclaimedLeases(countsFor(report, q))
	}
	return false
}

// ProblemOf returns a relay's problem of the first of these kinds that it has; nil if it has none.
func ProblemOf(r *adminv1.Relay, kinds ...adminv1.RelayProblem_Kind) *adminv1.RelayProblem {
	for _, kind := range kinds {
		if i := slices.IndexFunc(r.GetProblems(), func(p *adminv1.RelayProblem) bool { return p.GetKind() == kind }); i >= 0 {
			return r.GetProblems()[i]
		}
	}
	return nil
}

// Asked describes what a query asked for.
func Asked(q *adminv1.RelayQuery) string {
	text := strings.ToLower(q.GetKind().String())
	if q.GetIpv4() {
		text = "IPv4 " + text
	}
	if q.GetType() == "all" {
		text += " for all"
	} else if q.GetType() != "" {
		text = strings.TrimSpace(text + " by " + q.GetType() + " " + q.GetValue())
	}
	if AsksForChanges(q) {
		text += " (changes)"
	}
	if q.GetTrial() {
		text += " (trial)"
	}
	return text
}

// IsPartial reports whether a query got an answer that may lack leases.
func IsPartial(q *adminv1.RelayQuery) bool {
	return strings.HasPrefix(q.GetReason(), wording.PartialAnswer)
}

// Got describes in a few words how a query ended.
func Got(q *adminv1.RelayQuery) (text string) {
	switch q.GetEnd() {
	case adminv1.RelayQuery_COMPLETE:
		text = "complete, " + formatLeases(q.GetLeases())
	case adminv1.RelayQuery_RUNNING:
		return "subscribed, delay " + Span(milliseconds(q.GetDelayMs()))
	case adminv1.RelayQuery_LIMITED:
		text = "refused at a limit"
	case adminv1.RelayQuery_UNANSWERED:
		text = "no answer: in doubt"
	case adminv1.RelayQuery_HANDSHAKE:
		text = "no TLS"
	case adminv1.RelayQuery_CUT_OFF:
		text = "ended after " + formatLeases(q.GetLeases())
		if IsPartial(q) {
			text = "partial, " + formatLeases(q.GetLeases())
		}
	default:
		text = cmp.Or(q.GetStatus(), "refused")
	}
	if q.GetCount() > 1 {
		text += fmt.Sprintf(", %d times", q.GetCount())
	}
	return text
}

func formatLeases(n uint64) string { return binding.FormatCount(n, "lease", "leases") }

func nobodyAllowed(o *adminv1.Overview) []*Finding {
	if r := o.GetRelays(); r.GetNobodyAllowed() && r.GetCounts().GetLeases()+r.GetCounts().GetIpv4().GetLeases() > 0 {
		return []*Finding{{Title: "No relay may ask", Evidence: "the policy has neither a relay nor a stanza"}}
	}
	return nil
}

func relayIncomplete(o *adminv1.Overview) []*Finding {
	return slices.Concat(findRelayProblems(adminv1.RelayProblem_HIDDEN, 0, "%s would not get all of its leases")(o),
		findRelayProblems(adminv1.RelayProblem_UNASKED, 0, "%s does not ask for all of its leases")(o), findRelayProblems(adminv1.RelayProblem_UNSENT, 0, "%s did not get all of its leases")(o))
}

func relayBehind(o *adminv1.Overview) []*Finding {
	return append(findRelayProblems(adminv1.RelayProblem_BEHIND, maxDelay, "%s is behind")(o), findRelayProblems(adminv1.RelayProblem_DATA_MISSING, maxDelay, "%s has missed changes")(o)...)
}

// maxListedNames is the largest number of names that a finding lists.
const maxListedNames = 5

func relayUnknown(o *adminv1.Overview) []*Finding {
	strangers := slices.DeleteFunc(slices.Clone(o.GetRelays().GetTroubled()), func(r *adminv1.Relay) bool { return ProblemOf(r, adminv1.RelayProblem_STRANGER) == nil })
	if len(strangers) == 0 {
		return nil
	}
	slices.SortStableFunc(strangers, func(a, b *adminv1.Relay) int { return cmp.Compare(b.GetLeases(), a.GetLeases()) })
	f := &Finding{Title: strangers[0].GetName() + " asks, and is not in the policy"}
	if len(strangers) > 1 {
		f.Title = "Several addresses ask, and are not in the policy"
	}
	var seen []string
	for _, r := range strangers[:min(len(strangers), maxListedNames)] {
		p := ProblemOf(r, adminv1.RelayProblem_STRANGER)
		f.Customers += r.GetLeases()
		if len(strangers) == 1 && len(p.GetNames()) > 0 {
			f.Title += "; it may be " + p.GetNames()[0]
		}
		seen, f.Commands = append(seen, Evidence(o.GetRelays(), r, p)), append(f.Commands, AddRelay(p.GetQuery().GetFrom()))
	}
	f.Evidence = strings.Join(seen, "\n")
	return []*Finding{f}
}

// AddRelay returns the command that adds an address to the policy as a new relay. The relay's name is made from the address. It is not made from the
// relay-id in a query, because anybody can ask with another relay's relay-id.
func AddRelay(address string) string {
	address, _, _ = strings.Cut(address, "%") // remove the IPv6 zone, because addresses in the policy have no zone
	if _, err := netip.ParseAddr(address); err != nil {
		return "leasehold relays add NAME ADDRESS"
	}
	return shell.Command("leasehold relays add %s %s", "relay-"+strings.NewReplacer(":", "-", ".", "-").Replace(address), address)
}

func relayNeverAsked(o *adminv1.Overview) []*Finding {
	r := o.GetRelays()
	who := formatNames(r.GetNeverAskedNames(), int(r.GetNeverAsked()))
	if r.GetNeverAsked() == 0 {
		if r.GetUnaskedLeases() == 0 || r.GetRelays() == 0 {
			return nil
		}
		who = "the relays of " + formatLeases(r.GetUnaskedLeases())
	}
	f := &Finding{Title: "No query has arrived from " + who, Customers: r.GetUnaskedLeases(),
		Evidence: "the nodes remember all queries of the last " + Span(milliseconds(r.GetNowMs()-r.GetSinceMs()))}
	if i := slices.IndexFunc(r.GetNodes(), func(n *adminv1.RelayWitness) bool { return n.GetError() != "" }); i >= 0 {
		f.Title, f.Commands = "No query is known of "+who, []string{"leasehold relays"}
		f.Cure = "It may have asked " + r.GetNodes()[i].GetName() + ", whose records are missing. This ends with its next query."
	}
	return []*Finding{f}
}

func relayDataUnasked(o *adminv1.Overview) []*Finding {
	var names []string
	var customers uint64
	for _, r := range o.GetRelays().GetTroubled() {
		if ProblemOf(r, adminv1.RelayProblem_RELAY_DATA_UNASKED) != nil {
			names, customers = append(names, r.GetName()), customers+r.GetLeases()
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []*Finding{{Title: "Answers have no relay data for " + formatNames(names, len(names)), Customers: customers, Evidence: "the queries did not ask for option 47, or the policy hides it"}}
}

// formatNames joins at most maxListedNames names with commas. n is the total number of names; if some are not listed, the text ends with "and 3 more".
func formatNames(names []string, n int) string {
	names = names[:min(len(names), maxListedNames)]
	if n > len(names) {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), n-len(names))
	}
	return strings.Join(names, ", ")
}
