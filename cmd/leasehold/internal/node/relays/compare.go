package relays

import (
	"slices"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	"github.com/leasehold/leasehold/internal/certificate"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// certificateWarning is how long before its expiry a relay's certificate is reported at the latest. It also applies to certificates with a short lifetime.
const certificateWarning = 48 * time.Hour

// quietAfter is the time without a query after which a relay counts as quiet. The relay may have restarted since, so its last query no longer
// proves that it reaches the nodes.
const quietAfter = time.Minute

// compareAnswers compares the answers that a relay got with the leases that the cluster has for that relay. It checks which leases the queries
// select, and not how many, because the number of leases changes all the time.
func (j *joinedRelays) compareAnswers(x *relay) {
	for i := range x.families {
		f := &x.families[i]
		if !diagnose.AskedItself(f.queries) || x.Stranger {
			continue
		}
		answer := &adminv1.RelayAnswer{Query: withoutCustomerData(f.decisiveQuery())}
		x.Answers = append(x.Answers, answer)
		counted := map[selector]bool{}
		for _, q := range f.round {
			if wasAnswered(q) && selectorOf(q) == selectorOf(f.round[0]) {
				answer.Attempts++
			}
			if s := selectorOf(q); wasAnswered(q) && !counted[s] {
				answer.Sent, counted[s] = answer.GetSent()+q.GetLeases(), true
			}
		}
		stanza := j.roster.stanzaOf(answer.GetQuery().GetFrom(), x.certified.GetCertificate())
		if stanza == nil {
			continue
		}
		x.Entry, answer.HiddenOptions = policydoc.StanzaName(config.Requestor{Name: stanza.Name, Prefixes: stanza.Prefixes, Names: stanza.Names}), hiddenOptions(stanza, i == 1)
		if answer.Missing = f.missing; f.missing == 0 && j.census != nil && succeeded(answer.GetQuery()) {
			j.findUnasked(x, f, j.census.ofFamily(i == 1), answer)
		}
	}
	x.Quiet = len(x.Answers) > 0 && !x.families[0].subscribed && j.now.Sub(time.UnixMilli(diagnose.OwnQueries(x.Queries)[0].GetLastMs())) > quietAfter
	if len(x.noRoute) > 0 && x.Leases > 0 {
		p := &adminv1.RelayProblem{Kind: adminv1.RelayProblem_NO_ROUTE, Query: withoutCustomerData(x.noRoute[0])}
		for _, q := range x.noRoute {
			p.Names = append(p.Names, q.GetNode())
		}
		p.Names, x.Problems = slices.Compact(p.GetNames()), append(x.Problems, p)
	}
	if c := x.certified; c != nil && !x.Stranger && len(c.GetQueries()) > 0 {
		end := time.Unix(c.GetCertificateNotAfter(), 0)
		if left := end.Sub(j.now); left < certificateWarning || certificate.Stage(end.Sub(time.Unix(c.GetCertificateNotBefore(), 0)), left) != certificate.Far {
			x.Problems = append(x.Problems, &adminv1.RelayProblem{Kind: adminv1.RelayProblem_CERTIFICATE, SinceMs: end.UnixMilli(), Query: withoutCustomerData(diagnose.OwnQueries(x.Queries)[0])})
		}
	}
}

func succeeded(q *adminv1.RelayQuery) bool {
	return wasAnswered(q) || q.GetEnd() == adminv1.RelayQuery_RUNNING
}

// decisiveQuery returns the query that decides which result is shown for the relay. This is the newest query, except that a failed query is
// skipped if another query has resolved the failure. Queries for lists of leases are preferred to queries for one customer.
func (f *family) decisiveQuery() *adminv1.RelayQuery {
	for _, q := range f.queries {
		switch {
		case len(f.listings) > 0 && !slices.Contains(f.listings, q) && q.GetKind() != adminv1.RelayQuery_CONNECTION:
		case succeeded(q) || !slices.ContainsFunc(f.queries, func(o *adminv1.RelayQuery) bool { return resolvesFailure(o, q, adminv1.RelayProblem_CUT_OFF) }):
			return q
		}
	}
	return f.queries[0]
}

// hiddenOptions returns the codes of the options that a stanza hides, and that say where a customer is connected: option 82, or interface-id
// and relay data.
func hiddenOptions(stanza *leasequery.Requestor, ipv4 bool) (codes []uint32) {
	const relayAgentInfo = 82
	if ipv4 && slices.Contains(stanza.SensitiveIPv4, relayAgentInfo) {
		return []uint32{relayAgentInfo}
	}
	for _, code := range []dhcpv6.OptionCode{dhcpv6.OptionInterfaceID, dhcpv6.OptionLQRelayData} {
		if !ipv4 && slices.Contains(stanza.Sensitive, code) {
			codes = append(codes, uint32(code))
		}
	}
	return codes
}

// findUnasked finds the relay's leases that its queries do not select.
func (j *joinedRelays) findUnasked(x *relay, f *family, c *census, answer *adminv1.RelayAnswer) {
	queries, q := j.currentQueries(x, f), answer.GetQuery()
	if len(queries) == 0 {
		return
	}
	unasked, uncertain := c.pathsOutside(f.paths, c.selectedBy(queries)), false
	if len(unasked) == 0 && f.asksAgain() {
		unasked, uncertain = c.pathsOutside(f.paths, c.selectedBy(f.round)), true
	}
	// Ignore a relayPath whose leases are all newer than the relay's newest query by link. The link may not have existed when the relay asked.
	if newest := queries[0]; newest.GetType() == diagnose.ByLink {
		unasked = slices.DeleteFunc(unasked, func(i int) bool { return int64(c.paths[i].oldest) > newest.GetLastMs() })
	}
	answer.Missing = c.leasesOn(unasked)
	if len(unasked) == 0 || !j.isUpToDate(q) || diagnose.ProblemOf(x.Relay, adminv1.RelayProblem_EMPTY) != nil {
		return
	}
	p := &adminv1.RelayProblem{Kind: adminv1.RelayProblem_UNASKED, SinceMs: q.GetLastMs(), Query: q, Leases: answer.GetMissing(), Uncertain: uncertain}
	if q.GetType() == diagnose.ByLink { // date the problem later, because the relay may still be sending queries for its other links
		p.SinceMs += roundGap.Milliseconds()
	}
	for _, i := range firstN(unasked, maxListed) {
		if name := c.nameOfLink(c.paths[i].link); !slices.Contains(p.GetNames(), name) {
			p.Names = append(p.Names, name)
		}
	}
	if q.GetType() != diagnose.ByLink || p.GetSinceMs() <= j.now.UnixMilli() {
		x.Problems = append(x.Problems, p)
	}
}

// asksAgain reports whether the newest query repeats an earlier one: the relay has restarted, or one of its links was down.
func (f *family) asksAgain() bool {
	q := f.round[0]
	return q.GetCount() > 1 || slices.ContainsFunc(f.listings[len(f.round):], func(o *adminv1.RelayQuery) bool { return selectorOf(o) == selectorOf(q) })
}

// isUpToDate reports whether q still shows the relay's state. That is the case if q is a running subscription. It is also the case if q is
// younger than maxProblemAge and the nodes' records are complete since q, so that no later query can be missing.
func (j *joinedRelays) isUpToDate(q *adminv1.RelayQuery) bool {
	return q.GetEnd() == adminv1.RelayQuery_RUNNING || q.GetLastMs() >= j.records.since && j.now.Sub(time.UnixMilli(q.GetLastMs())) < maxProblemAge
}

// pathsOutside returns the paths that are not in v.
func (c *census) pathsOutside(paths []int, v selection) []int {
	return slices.DeleteFunc(slices.Clone(paths), func(i int) bool { return v.has(c.paths[i].link, i) })
}

// currentQueries returns the queries by which a relay gets its leases now. It returns nil if the relay asks for all leases, or if some of its
// queries are not known. For a relay that asks by link-address, the result includes earlier rounds, because a relay may ask for a single link
// when that link comes up. Earlier rounds are left out if the relay has begun to ask for an unknown link, or for the link of another relay.
func (j *joinedRelays) currentQueries(x *relay, f *family) []*adminv1.RelayQuery {
	by := func(kind string) bool {
		return slices.ContainsFunc(f.round, func(q *adminv1.RelayQuery) bool { return q.GetType() == kind })
	}
	switch {
	case by(diagnose.ForAll), by(diagnose.ByLink) && (x.forgotten || f.subscribed):
		return nil
	case !by(diagnose.ByLink), slices.ContainsFunc(f.round, func(q *adminv1.RelayQuery) bool {
		return len(f.round) < len(f.listings) && q.GetFirstMs() > f.listings[len(f.round)].GetLastMs() && (j.selectsNothing(q) || len(j.otherAskers(x, q)) > 0)
	}):
		return f.round
	}
	return f.listings
}

// compareWithOthers adds a problem if another relay asks for the same leases as x. This happens when a relay has a new address, or when its
// configuration was copied from another relay.
func (j *joinedRelays) compareWithOthers(x *relay) {
	if p := diagnose.ProblemOf(x.Relay, adminv1.RelayProblem_STRANGER); p != nil {
		for _, o := range j.otherAskers(x, p.GetQuery()) {
			if p.GetQuery().GetType() != diagnose.ForAll && diagnose.OwnQueries(o.Queries)[0].GetLastMs() < p.GetQuery().GetLastMs() && !p.GetQuery().GetTrial() {
				p.Names = append(p.Names, o.Name)
				o.Problems = append(o.Problems, &adminv1.RelayProblem{Kind: adminv1.RelayProblem_MOVED, SinceMs: p.GetSinceMs(), Query: p.GetQuery()})
			}
		}
		if owner := j.roster.owners[string(relayIDOf(p.GetQuery()))]; owner != "" && len(p.GetNames()) == 0 {
			p.Names = []string{owner}
		}
	}
	explained := func(x *relay) bool { return diagnose.ProblemOf(x.Relay, adminv1.RelayProblem_UNASKED) != nil }
	for _, answer := range x.Answers {
		q := answer.GetQuery()
		gotLeasesByRelayID := q.GetType() == diagnose.ByRelayID && q.GetLeases() > 0
		if !gotLeasesByRelayID || x.familyOf(q).certain || explained(x) || !j.isUpToDate(q) {
			continue
		}
		p := &adminv1.RelayProblem{Kind: adminv1.RelayProblem_SHARED, SinceMs: q.GetFirstMs(), Query: q}
		for _, o := range j.otherAskers(x, q) {
			if !explained(o) && j.isUpToDate(o.familyOf(q).round[0]) {
				p.Names = append(p.Names, o.Name)
			}
		}
		if owner := j.roster.owners[string(relayIDOf(q))]; owner != "" && owner != x.Name && len(p.GetNames()) == 0 && !q.GetIpv4() {
			p.Names = []string{owner}
		}
		if len(p.GetNames()) > 0 {
			x.Problems = append(x.Problems, p)
		}
	}
}

func (x *relay) familyOf(q *adminv1.RelayQuery) *family {
	if q.GetIpv4() {
		return &x.families[1]
	}
	return &x.families[0]
}
