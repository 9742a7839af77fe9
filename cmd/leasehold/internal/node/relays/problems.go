package relays

import (
	"net/netip"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

const (
	// A failure counts for a day, unless something makes it good. A relay may have been taken out of service meanwhile.
	problemLasts = 24 * time.Hour
	// Requestors repeat queries over UDP by themselves, and strangers come and go: these count only while they go on.
	passingLasts = 10 * time.Minute
	// A relay may ask two nodes at once and close the slower connection, and the clocks of nodes differ. So an answer at another node
	// makes a failure good even if it seems to have come this much earlier.
	slack = 5 * time.Second
	// minDelay is the least delay of a subscription that is a problem.
	minDelay = time.Second
	// A DHCPv4 requestor repeats a query without an answer at least this often (RFC 4388 6.6).
	retryIPv4 = 70 * time.Second
)

// problems returns the newest failure of each kind that nothing has made good.
func (j *joined) problems(x *relay) (out []*adminv1.RelayProblem) {
	queries := diagnose.OwnQueries(x.Queries)
	families := map[bool][]*adminv1.RelayQuery{false: ofFamily(queries, false), true: ofFamily(queries, true)}
	for _, q := range queries {
		kind, since := j.problem(x, q, families[q.GetIpv4()])
		if q.GetKind() != adminv1.RelayQuery_UDP { // anybody can send a datagram: it must not hide what a connection proves
			out = slices.DeleteFunc(out, func(p *adminv1.RelayProblem) bool {
				return p.GetKind() == kind && p.GetQuery().GetKind() == adminv1.RelayQuery_UDP
			})
		}
		if kind == 0 || slices.ContainsFunc(out, func(p *adminv1.RelayProblem) bool { return p.GetKind() == kind }) {
			continue
		}
		p := &adminv1.RelayProblem{Kind: kind, SinceMs: since, Query: public(q)}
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

// public returns a copy of a query for findings, which everybody reads.
func public(q *adminv1.RelayQuery) *adminv1.RelayQuery {
	q = proto.CloneOf(q)
	diagnose.HideCustomer(q)
	return q
}

// problem returns which problem one of a relay's queries shows, and since when; 0 for none.
func (j *joined) problem(x *relay, q *adminv1.RelayQuery, all []*adminv1.RelayQuery) (adminv1.RelayProblem_Kind, int64) {
	age, end := j.now.Sub(time.UnixMilli(q.GetLastMs())), q.GetEnd()
	switch {
	case x.Stranger && q.GetStranger() && age < problemLasts && (x.Leases > 0 || age < passingLasts):
		return adminv1.RelayProblem_STRANGER, q.GetFirstMs()
	case x.Stranger, q.GetStranger() && j.roster.stanzaOf(q.GetFrom(), "") != nil: // the policy has changed since; else it is known only by its certificate
		return 0, 0
	case end == adminv1.RelayQuery_RUNNING:
		return j.problemOfSubscription(q, all)
	case end == adminv1.RelayQuery_COMPLETE && q.GetLeases() > 0 && diagnose.ListsLeases(q) && !q.GetRelayData() && !q.GetTrial() && !q.GetIpv4():
		if !slices.ContainsFunc(all, func(o *adminv1.RelayQuery) bool { return o.GetRelayData() && o.GetLastMs() >= q.GetLastMs() }) {
			return adminv1.RelayProblem_RELAY_DATA_UNASKED, q.GetFirstMs()
		}
		return 0, 0
	case q.GetLastMs() < j.memory.heard, age > problemLasts, q.GetKind() == adminv1.RelayQuery_UDP && age > passingLasts:
		return 0, 0
	}
	kind := j.failure(q)
	if kind != adminv1.RelayProblem_REFUSED && q.GetLastMs() < j.memory.since {
		return 0, 0
	}
	if kind == 0 || slices.ContainsFunc(all, func(o *adminv1.RelayQuery) bool {
		otherLink := kind == adminv1.RelayProblem_CUT_OFF && !x.forgotten && q.GetType() == diagnose.ByLink && o.GetType() == diagnose.ByLink && o.GetValue() != q.GetValue()
		return !otherLink && makesGood(o, q, kind)
	}) {
		return 0, 0
	}
	// Earlier ones that are folded into it may have been made good. At a rate, some datagrams always pass.
	if kind == adminv1.RelayProblem_GONE || kind == adminv1.RelayProblem_CUT_OFF || kind == adminv1.RelayProblem_LIMIT && q.GetKind() != adminv1.RelayQuery_UDP {
		return kind, failingSince(q, all)
	}
	return kind, q.GetFirstMs()
}

// failingSince returns when a run of failures began. If the relay has had an answer since the first that is folded into q, only the
// newest is certain. A relay whose subscriptions are refused has had none since its last one ended.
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
		return o.GetEnd() == adminv1.RelayQuery_COMPLETE && (o.GetType() == q.GetType() || q.GetType() == "") && o.GetLastMs() >= q.GetFirstMs()
	}) {
		return q.GetLastMs()
	}
	return q.GetFirstMs()
}

// answered reports whether a query got its whole answer. That the address or link is not known is an answer, too.
func answered(q *adminv1.RelayQuery) bool {
	return q.GetEnd() == adminv1.RelayQuery_COMPLETE || q.GetStatus() == dhcpv6.StatusNotConfigured.String()
}

// failure returns what went wrong with a query that has ended; 0 if nothing did.
func (j *joined) failure(q *adminv1.RelayQuery) adminv1.RelayProblem_Kind {
	switch end := q.GetEnd(); {
	case end == adminv1.RelayQuery_UNANSWERED:
		return adminv1.RelayProblem_UNANSWERED
	case end == adminv1.RelayQuery_LIMITED:
		return adminv1.RelayProblem_LIMIT
	case end == adminv1.RelayQuery_CUT_OFF && q.GetKind() == adminv1.RelayQuery_SUBSCRIPTION:
		return adminv1.RelayProblem_GONE
	case end == adminv1.RelayQuery_CUT_OFF && diagnose.ListsLeases(q):
		return adminv1.RelayProblem_CUT_OFF
	case end == adminv1.RelayQuery_HANDSHAKE, end == adminv1.RelayQuery_REFUSED && !answered(q):
		return adminv1.RelayProblem_REFUSED
	case end != adminv1.RelayQuery_CUT_OFF && q.GetLeases() == 0 && j.selectsNothing(q):
		return adminv1.RelayProblem_EMPTY
	}
	return 0
}

// selectsNothing reports whether a query asks by a relay-id that no lease has now, or for a link that is not known now.
func (j *joined) selectsNothing(q *adminv1.RelayQuery) bool {
	if j.census == nil {
		return false
	}
	switch q.GetType() {
	case diagnose.ByRelayID:
		id, err := binding.ParseHex(q.GetValue())
		return err == nil && len(j.census.of(q.GetIpv4()).byRelayID[string(id)]) == 0
	case diagnose.ByLink:
		a, err := netip.ParseAddr(q.GetValue())
		return err == nil && len(j.census.selected(a)) == 0
	}
	return false
}

// makesGood reports whether the query o shows that the relay has got over the failure of q.
func makesGood(o, q *adminv1.RelayQuery, kind adminv1.RelayProblem_Kind) bool {
	runs := o.GetEnd() == adminv1.RelayQuery_RUNNING
	subscribed := runs || o.GetKind() == adminv1.RelayQuery_SUBSCRIPTION && o.GetEnd() == adminv1.RelayQuery_CUT_OFF && q.GetEnd() != adminv1.RelayQuery_CUT_OFF
	if !subscribed && !answered(o) {
		return false
	}
	began := began(q)
	if o.GetNode() != q.GetNode() {
		began -= slack.Milliseconds()
	}
	later := o.GetLastMs() >= began
	switch {
	case kind == adminv1.RelayProblem_EMPTY && q.GetType() == diagnose.ByLink: // a relay asks for each of its links, also for those without DHCPv6
		return runs || diagnose.ListsLeases(o) && o.GetLeases() > 0 && (later || o.GetType() == diagnose.ByLink && o.GetLastMs() >= began-roundGap.Milliseconds())
	case kind == adminv1.RelayProblem_EMPTY:
		return later && diagnose.ListsLeases(o) && o.GetLeases() > 0
	case q.GetKind() == adminv1.RelayQuery_SUBSCRIPTION:
		return runs || subscribed && later
	case q.GetKind() == adminv1.RelayQuery_CONNECTION:
		return later && o.GetKind() != adminv1.RelayQuery_UDP
	case q.GetKind() == adminv1.RelayQuery_UDP && q.GetIpv4() && kind != adminv1.RelayProblem_LIMIT: // it may concern only some of its subnets, which ask less often
		return o.GetKind() == q.GetKind() && o.GetLastMs() > q.GetLastMs()+retryIPv4.Milliseconds()
	case q.GetKind() == adminv1.RelayQuery_UDP && kind == adminv1.RelayProblem_LIMIT: // some pass, while others are dropped
		return o.GetKind() == q.GetKind() && o.GetLastMs() > q.GetLastMs()+time.Second.Milliseconds()
	}
	return later && o.GetKind() == q.GetKind() && (diagnose.ListsLeases(o) || !diagnose.ListsLeases(q))
}

// problemOfSubscription returns the problem of a subscription that runs: changes wait, or the relay lacks some and has not asked for them.
func (j *joined) problemOfSubscription(q *adminv1.RelayQuery, all []*adminv1.RelayQuery) (adminv1.RelayProblem_Kind, int64) {
	if q.GetDelayMs() >= minDelay.Milliseconds() {
		return adminv1.RelayProblem_BEHIND, j.now.UnixMilli() - q.GetDelayMs()
	}
	missing := q.GetDataMissingMs()
	if missing > j.memory.since && !slices.ContainsFunc(all, func(o *adminv1.RelayQuery) bool {
		return o.GetKind() == adminv1.RelayQuery_BULK && o.GetEnd() == adminv1.RelayQuery_COMPLETE && o.GetLastMs() >= missing-slack.Milliseconds()
	}) {
		return adminv1.RelayProblem_DATA_MISSING, missing
	}
	return 0, 0
}
