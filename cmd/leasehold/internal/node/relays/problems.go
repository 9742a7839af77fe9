package relays

import (
	"net/netip"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/wording"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/bulk"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

const (
	// maxProblemAge is how long a failed query is reported, unless a later query resolves it. After that time, the relay may have been taken out of service.
	maxProblemAge = 24 * time.Hour
	// maxTransientAge is the shorter limit for failed UDP queries, and for addresses that the policy does not allow. Requestors retry UDP queries
	// by themselves, and unknown addresses come and go. So these failures are reported only while they repeat.
	maxTransientAge = 10 * time.Minute
	// clockSlack is how much earlier than a failure an answer at another node may be, and still resolve that failure. A relay may ask two nodes at
	// once and close the slower connection, and the clocks of nodes differ.
	clockSlack = 5 * time.Second
	// minDelay is the smallest delay of a subscription that counts as a problem.
	minDelay = time.Second
)

// findProblems returns the newest unresolved failure of each kind.
func (j *joinedRelays) findProblems(x *relay) (out []*adminv1.RelayProblem) {
	queries := diagnose.OwnQueries(x.Queries)
	families := map[bool][]*adminv1.RelayQuery{false: queriesOfFamily(queries, false), true: queriesOfFamily(queries, true)}
	for _, q := range queries {
		kind, since := j.problemOfQuery(x, q, families[q.GetIpv4()])
		if q.GetKind() != adminv1.RelayQuery_UDP { // anybody can send a datagram: it must not hide what a connection proves
			out = slices.DeleteFunc(out, func(p *adminv1.RelayProblem) bool {
				return p.GetKind() == kind && p.GetQuery().GetKind() == adminv1.RelayQuery_UDP
			})
		}
		if kind == 0 || slices.ContainsFunc(out, func(p *adminv1.RelayProblem) bool { return p.GetKind() == kind }) {
			continue
		}
		p := &adminv1.RelayProblem{Kind: kind, SinceMs: since, Query: withoutCustomerData(q)}
		p.AllowedNow = kind == adminv1.RelayProblem_REFUSED && isRefusedByPolicy(q) && j.allows(x, q)
		if s := j.roster.stanzaOf(q.GetFrom(), x.certified.GetCertificate()); s != nil && kind == adminv1.RelayProblem_LIMIT {
			p.OwnLimit = map[adminv1.RelayQuery_Kind]bool{
				adminv1.RelayQuery_UDP: s.Rate > 0, adminv1.RelayQuery_CONNECTION: s.MaxConnections > 0, adminv1.RelayQuery_SUBSCRIPTION: s.MaxSubscriptions > 0,
			}[q.GetKind()]
		}
		out = append(out, p)
	}
	slices.SortFunc(out, func(a, b *adminv1.RelayProblem) int { return int(a.GetKind() - b.GetKind()) })
	return out
}

// withoutCustomerData returns a copy of a query without data about customers. It is for findings, which everybody may read.
func withoutCustomerData(q *adminv1.RelayQuery) *adminv1.RelayQuery {
	q = proto.CloneOf(q)
	diagnose.HideCustomer(q)
	return q
}

// problemOfQuery returns the problem that one of a relay's queries shows, and since when. The kind is 0 if there is no problem.
func (j *joinedRelays) problemOfQuery(x *relay, q *adminv1.RelayQuery, all []*adminv1.RelayQuery) (adminv1.RelayProblem_Kind, int64) {
	age, end := j.now.Sub(time.UnixMilli(q.GetLastMs())), q.GetEnd()
	gotLeaseList := end == adminv1.RelayQuery_COMPLETE && q.GetLeases() > 0 && diagnose.ListsLeases(q)
	// The relay was a stranger when it sent q, and the policy has since got a stanza for its address. A relay that is allowed only by its certificate has
	// no such stanza, and does not count as new.
	isNewInPolicy := q.GetStranger() && j.roster.stanzaOf(q.GetFrom(), "") != nil
	switch {
	case x.Stranger && q.GetStranger() && age < maxProblemAge && (x.Leases > 0 || age < maxTransientAge):
		return adminv1.RelayProblem_STRANGER, q.GetFirstMs()
	// A starting node closes a connection before it sees the certificate. So this stranger may be a relay that the policy allows by its certificate. The
	// code after the switch examines its failure.
	case x.Stranger && q.GetOutstanding() && end == adminv1.RelayQuery_CUT_OFF && age < maxProblemAge && len(j.roster.certificates) > 0:
	// Report no problem for other strangers. Also report none for a relay that is new in the policy, if it has no leases or has asked over UDP. Over UDP, a
	// relay asks again by itself.
	case x.Stranger, isNewInPolicy && (x.Leases == 0 || q.GetKind() == adminv1.RelayQuery_UDP):
		return 0, 0
	case end == adminv1.RelayQuery_RUNNING:
		return j.problemOfSubscription(q, all)
	case gotLeaseList && !q.GetRelayData() && !q.GetTrial() && !q.GetIpv4():
		if !slices.ContainsFunc(all, func(o *adminv1.RelayQuery) bool { return o.GetRelayData() && o.GetLastMs() >= q.GetLastMs() }) {
			return adminv1.RelayProblem_RELAY_DATA_UNASKED, q.GetFirstMs()
		}
		return 0, 0
	case q.GetOutstanding() && (age < maxProblemAge || x.Leases > 0 && isOfOutage(q)):
	case q.GetLastMs() < j.records.heard, age > maxProblemAge, q.GetKind() == adminv1.RelayQuery_UDP && age > maxTransientAge:
		return 0, 0
	}
	kind := j.failureKind(q)
	if kind != adminv1.RelayProblem_REFUSED && !q.GetOutstanding() && q.GetLastMs() < j.records.since {
		return 0, 0
	}
	if kind == 0 || x.hasRecovered(q, kind, all) {
		return 0, 0
	}
	// q also stands for earlier failures, which may have been resolved. A rate limit is an exception, because some datagrams always pass it.
	if kind == adminv1.RelayProblem_GONE || kind == adminv1.RelayProblem_CUT_OFF || kind == adminv1.RelayProblem_LIMIT && q.GetKind() != adminv1.RelayQuery_UDP {
		return kind, failingSince(q, all)
	}
	return kind, q.GetFirstMs()
}

func isRefusedByPolicy(q *adminv1.RelayQuery) bool {
	return q.GetEnd() == adminv1.RelayQuery_REFUSED && (q.GetStranger() || q.GetStatus() == dhcpv6.StatusNotAllowed.String())
}

// allows reports whether the current policy would allow the relay x to send the query q.
func (j *joinedRelays) allows(x *relay, q *adminv1.RelayQuery) bool {
	names := typeNames()
	from, _ := netip.ParseAddr(q.GetFrom()) // the error is ignored, because a node has formatted this address
	query := leasequery.Rehearsal{Requestor: j.stanzaFor(x, from), From: from, Type: dhcpv6.QueryType(max(slices.Index(names[:], q.GetType()), 0))}
	needsTCP := q.GetKind() == adminv1.RelayQuery_UDP && !q.GetIpv4() && query.Type > dhcpv6.QueryByClientID
	switch {
	case query.Requestor == nil || needsTCP:
		return false
	case q.GetKind() == adminv1.RelayQuery_CONNECTION:
		return true
	case q.GetKind() == adminv1.RelayQuery_SUBSCRIPTION && (query.Requestor.NoActive || wording.IsActiveNeedsTLS(q.GetReason())):
		return false
	}
	_, refusal := bulk.Rehearse(query, q.GetIpv4())
	return refusal == ""
}

// hasRecovered reports whether one of all, the relay's queries of the same family, resolves the failure of q.
func (x *relay) hasRecovered(q *adminv1.RelayQuery, kind adminv1.RelayProblem_Kind, all []*adminv1.RelayQuery) bool {
	return slices.ContainsFunc(all, func(o *adminv1.RelayQuery) bool {
		bothByLink := q.GetType() == diagnose.ByLink && o.GetType() == diagnose.ByLink
		// A full record may have lost the answer for the same link. But in the round in which an outage ended, the first links had none.
		anyLinkCounts := x.forgotten && (!diagnose.IsPartial(q) || o.GetLastMs() > q.GetLastMs()+roundGap.Milliseconds())
		otherLink := kind == adminv1.RelayProblem_CUT_OFF && !anyLinkCounts && bothByLink && o.GetValue() != q.GetValue()
		return !otherLink && resolvesFailure(o, q, kind)
	})
}

// failingSince returns when a series of failures began, in Unix milliseconds. The record q may stand for several failed queries. If the relay
// got an answer after the first of them, the result is the time of the last one. For subscriptions that are refused at a limit, the result is
// not earlier than the end of the relay's last subscription.
func failingSince(q *adminv1.RelayQuery, all []*adminv1.RelayQuery) int64 {
	if q.GetKind() == adminv1.RelayQuery_SUBSCRIPTION && q.GetEnd() == adminv1.RelayQuery_LIMITED {
		since := q.GetFirstMs()
		for _, o := range all {
			if o.GetKind() == q.GetKind() && o.GetEnd() == adminv1.RelayQuery_CUT_OFF {
				since = max(since, o.GetLastMs())
			}
		}
		return since
	}
	if q.GetKind() == adminv1.RelayQuery_SUBSCRIPTION || slices.ContainsFunc(all, func(o *adminv1.RelayQuery) bool {
		asksTheSame := q.GetType() == "" || o.GetType() == q.GetType()
		// If q got a partial answer for a link, accept only an answer with all leases of the same link as a success. The relay's other queries may get
		// complete answers while q still fails.
		if q.GetType() == diagnose.ByLink && diagnose.IsPartial(q) {
			asksTheSame = asksTheSame && o.GetValue() == q.GetValue() && !diagnose.AsksForChanges(o)
		}
		return asksTheSame && o.GetEnd() == adminv1.RelayQuery_COMPLETE && o.GetLastMs() >= q.GetFirstMs()
	}) {
		return q.GetLastMs()
	}
	return q.GetFirstMs()
}

// wasAnswered reports whether a query got its whole answer. NotConfigured, for an unknown address or link, is a whole answer too.
func wasAnswered(q *adminv1.RelayQuery) bool {
	return q.GetEnd() == adminv1.RelayQuery_COMPLETE || q.GetStatus() == dhcpv6.StatusNotConfigured.String()
}

// failureKind returns what went wrong with a query that has ended, or 0 if it succeeded.
func (j *joinedRelays) failureKind(q *adminv1.RelayQuery) adminv1.RelayProblem_Kind {
	switch end := q.GetEnd(); {
	case end == adminv1.RelayQuery_UNANSWERED:
		return adminv1.RelayProblem_UNANSWERED
	case end == adminv1.RelayQuery_LIMITED:
		return adminv1.RelayProblem_LIMIT
	case end == adminv1.RelayQuery_CUT_OFF && q.GetKind() == adminv1.RelayQuery_SUBSCRIPTION:
		return adminv1.RelayProblem_GONE
	case end == adminv1.RelayQuery_CUT_OFF && (diagnose.ListsLeases(q) || q.GetKind() == adminv1.RelayQuery_CONNECTION):
		return adminv1.RelayProblem_CUT_OFF
	case end == adminv1.RelayQuery_HANDSHAKE, end == adminv1.RelayQuery_REFUSED && !wasAnswered(q):
		return adminv1.RelayProblem_REFUSED
	case end != adminv1.RelayQuery_CUT_OFF && q.GetLeases() == 0 && !diagnose.AsksForChanges(q) && j.selectsNothing(q):
		return adminv1.RelayProblem_EMPTY
	}
	return 0
}

// selectsNothing reports whether a query asks by a relay-id that no lease has now, or for a link that is not known now.
func (j *joinedRelays) selectsNothing(q *adminv1.RelayQuery) bool {
	if j.census == nil {
		return false
	}
	switch q.GetType() {
	case diagnose.ByRelayID:
		id, err := binding.ParseHex(q.GetValue())
		return err == nil && len(j.census.ofFamily(q.GetIpv4()).byRelayID[string(id)]) == 0
	case diagnose.ByLink:
		a, err := netip.ParseAddr(q.GetValue())
		return err == nil && len(j.census.selectedLinks(a)) == 0
	}
	return false
}

// resolvesFailure reports whether the query o shows that the relay has recovered from the failure of q.
func resolvesFailure(o, q *adminv1.RelayQuery, kind adminv1.RelayProblem_Kind) bool {
	runs := o.GetEnd() == adminv1.RelayQuery_RUNNING
	subscribed := runs || o.GetKind() == adminv1.RelayQuery_SUBSCRIPTION && o.GetEnd() == adminv1.RelayQuery_CUT_OFF && q.GetEnd() != adminv1.RelayQuery_CUT_OFF
	if !subscribed && !wasAnswered(o) {
		return false
	}
	began := startMS(q)
	if o.GetNode() != q.GetNode() {
		began -= clockSlack.Milliseconds()
	}
	later := o.GetLastMs() >= began
	switch {
	case kind == adminv1.RelayProblem_EMPTY && q.GetType() == diagnose.ByLink: // a relay asks for each of its links, also for those without DHCPv6
		sameRound := o.GetType() == diagnose.ByLink && o.GetLastMs() >= began-roundGap.Milliseconds()
		return runs || diagnose.ListsLeases(o) && o.GetLeases() > 0 && (later || sameRound)
	case kind == adminv1.RelayProblem_EMPTY:
		return later && diagnose.ListsLeases(o) && o.GetLeases() > 0
	case q.GetKind() == adminv1.RelayQuery_SUBSCRIPTION:
		asksInstead := kind == adminv1.RelayProblem_REFUSED && diagnose.AsksForChanges(o) && o.GetLastMs() >= began-roundGap.Milliseconds()
		return runs || subscribed && later || asksInstead
	case q.GetKind() == adminv1.RelayQuery_CONNECTION:
		return later && o.GetKind() != adminv1.RelayQuery_UDP || runs && kind == adminv1.RelayProblem_CUT_OFF
	case q.GetKind() == adminv1.RelayQuery_UDP && q.GetIpv4() && kind != adminv1.RelayProblem_LIMIT: // it may concern only some of its subnets, which ask less often
		return o.GetKind() == q.GetKind() && o.GetLastMs() > q.GetLastMs()+diagnose.RetryIPv4.Milliseconds()
	case q.GetKind() == adminv1.RelayQuery_UDP && kind == adminv1.RelayProblem_LIMIT: // some pass, while others are dropped
		return o.GetKind() == q.GetKind() && o.GetLastMs() > q.GetLastMs()+time.Second.Milliseconds()
	}
	return later && o.GetKind() == q.GetKind() && (diagnose.ListsLeases(o) || !diagnose.ListsLeases(q))
}

// problemOfSubscription returns the problem of a running subscription: changes are delayed, or the relay has missed changes and has not
// asked for them.
func (j *joinedRelays) problemOfSubscription(q *adminv1.RelayQuery, all []*adminv1.RelayQuery) (adminv1.RelayProblem_Kind, int64) {
	if q.GetDelayMs() >= minDelay.Milliseconds() {
		return adminv1.RelayProblem_BEHIND, j.now.UnixMilli() - q.GetDelayMs()
	}
	missing := q.GetDataMissingMs()
	if missing > j.records.since && !slices.ContainsFunc(all, func(o *adminv1.RelayQuery) bool {
		isWhole := o.GetKind() == adminv1.RelayQuery_BULK && o.GetEnd() == adminv1.RelayQuery_COMPLETE && !diagnose.AsksForChanges(o)
		return isWhole && o.GetLastMs() >= missing-clockSlack.Milliseconds()
	}) {
		return adminv1.RelayProblem_DATA_MISSING, missing
	}
	return 0, 0
}
