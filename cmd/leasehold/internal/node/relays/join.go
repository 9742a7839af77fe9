package relays

import (
	"bytes"
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// maxQueries is the maximum number of queries of one relay that are sent to a caller. It is as many as three nodes together remember for one address.
const maxQueries = 48

// relay is the gRPC message about a relay, with the data that joinRelays needs to fill it.
type relay struct {
	*adminv1.Relay
	prefixes []netip.Prefix
	links    []binding.LinkID // the links of its leases

	entry     *config.Relay         // the policy entry that names this relay, or nil
	group     *config.Relay         // the policy entry that allows this relay as part of a group of addresses (see IsGroup), or nil
	certified *adminv1.Requestor    // the node's record that has the relay's newest certificate, or nil
	noRoute   []*adminv1.RelayQuery // for each node that has lost its route to the relay, the relay's last query at that node
	forgotten bool                  // whether a node's record of this relay is full, so that some queries may be missing
	families  [2]family             // index 0 is DHCPv6, and index 1 is DHCPv4
}

// joinedRelays combines the policy, the nodes' records of queries and the lease counts for each relay.
type joinedRelays struct {
	roster  *roster
	records queryRecords
	census  *census // nil until the leases have been counted for the first time
	now     time.Time
	seen    []*relay                   // the relays that have asked, sorted by name
	known   map[*config.Relay]*relay   // for each policy entry that names one relay, that relay if it has asked
	owners  map[string]string          // relay names by relay-id
	members map[*config.Relay][]*relay // for each group entry of the policy, the relays in it that have asked and have no entry of their own
	askers  map[selector][]*relay      // for each selector (what a query asks for), the relays that used it in their newest round of queries
	byLink  map[netip.Prefix]string    // the cached result of relaysByLink

	hasAsked map[netip.Addr]bool // the addresses of all relays in the map "members"

	anyAsked bool // whether a relay has asked, from an address in an entry of the policy
	declined declinedPools
	claimed  *claims // the leases of all relays that are not groups; onlyAllows computes this on first use
}

func joinRelays(r *roster, m queryRecords, c *census, now time.Time) *joinedRelays {
	j := &joinedRelays{roster: r, records: m, census: c, now: now, known: map[*config.Relay]*relay{}, owners: maps.Clone(r.owners),
		members: map[*config.Relay][]*relay{}, askers: map[selector][]*relay{}, hasAsked: map[netip.Addr]bool{}}
	others := map[netip.Addr]*relay{}
	for _, requestor := range m.requestors {
		a, err := netip.ParseAddr(requestor.GetAddress())
		if err != nil {
			continue
		}
		var x *relay
		if named, ok := r.byAddress.Lookup(a); ok && !named.IsGroup() {
			if x = j.known[named]; x == nil {
				x = configuredRelay(named)
				j.known[named], j.seen = x, append(j.seen, x)
			}
		} else {
			if x = others[a]; x == nil {
				x = r.unnamedRelay(a)
				x.Stranger = true
				others[a], j.seen = x, append(j.seen, x)
			}
			x.Name, x.Stranger = cmp.Or(requestor.GetCertificate(), x.Name), x.Stranger && !requestor.GetAllowed()
		}
		x.Queries = append(x.Queries, requestor.GetQueries()...)
		if requestor.GetNoRoute() {
			x.noRoute = append(x.noRoute, firstN(requestor.GetQueries(), 1)...)
		}
		x.forgotten = x.forgotten || !requestor.GetWhole()
		if requestor.GetCertificateNotAfter() != 0 && requestor.GetCertificateNotBefore() >= x.certified.GetCertificateNotBefore() {
			x.certified = requestor
		}
	}
	slices.SortFunc(j.seen, func(a, b *relay) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), slices.Compare(a.Addresses, b.Addresses))
	})
	for _, x := range j.seen {
		slices.SortStableFunc(x.Queries, func(a, b *adminv1.RelayQuery) int { return cmp.Compare(b.GetLastMs(), a.GetLastMs()) })
		markTrials(x.Queries)
		x.Trial = !x.Configured && !diagnose.AskedItself(x.Queries)
		if !x.Trial && x.group != nil {
			j.members[x.group], j.hasAsked[x.prefixes[0].Addr()] = append(j.members[x.group], x), true
		}
		j.anyAsked = j.anyAsked || x.Configured || !x.Trial && x.group != nil
		j.classifyQueries(x)
	}
	for _, x := range j.seen {
		j.matchLeases(x)
		if x.Problems = j.findProblems(x); !x.Stranger {
			j.rehearse(x)
		}
		j.compareAnswers(x)
		if id := string(x.RelayId); id != "" && !x.Stranger && j.owners[id] == "" && diagnose.AskedItself(x.Queries) {
			j.owners[id] = x.Name
		}
	}
	for _, x := range j.seen {
		j.compareWithOthers(x)
	}
	return j
}

// unnamedRelay returns a new relay value for an address that has no relay entry of its own in the policy.
func (r *roster) unnamedRelay(a netip.Addr) *relay {
	x := &relay{Relay: &adminv1.Relay{Name: a.String(), Addresses: []string{a.String()}}, prefixes: []netip.Prefix{netip.PrefixFrom(a, a.BitLen())}}
	if x.group, _ = r.byAddress.Lookup(a); x.group == nil {
		x.Name = cmp.Or(r.stanzaName(a), x.Name)
	}
	return x
}

func configuredRelay(r *config.Relay) *relay {
	return &relay{Relay: &adminv1.Relay{Name: r.Name, Addresses: r.Addresses, RelayId: r.RelayIDBytes(), Configured: true}, prefixes: r.Prefixes(), entry: r}
}

func (x *relay) isGroup() bool { return x.entry != nil && x.entry.IsGroup() }

func (x *relay) policyRelayID() []byte { return cmp.Or(x.entry, &config.Relay{}).RelayIDBytes() }

func (x *relay) askingPrefixes() []netip.Prefix {
	if x.isGroup() {
		return x.entry.Prefixes()
	}
	return x.prefixes
}

// markTrials handles an address from which only trials came, which are test queries that a person has sent. It marks that address's
// connections without a query as trials too.
func markTrials(queries []*adminv1.RelayQuery) {
	own := func(q *adminv1.RelayQuery) bool { return !q.GetTrial() && q.GetKind() != adminv1.RelayQuery_CONNECTION }
	if slices.ContainsFunc(queries, (*adminv1.RelayQuery).GetTrial) && !slices.ContainsFunc(queries, own) {
		for _, q := range queries {
			q.Trial = true
		}
	}
}

// queriesOfFamily returns the DHCPv4 queries or the DHCPv6 queries. The answers in one family prove nothing about the other.
func queriesOfFamily(queries []*adminv1.RelayQuery, ipv4 bool) []*adminv1.RelayQuery {
	other := func(q *adminv1.RelayQuery) bool { return q.GetIpv4() != ipv4 }
	if !slices.ContainsFunc(queries, other) {
		return queries
	}
	return slices.DeleteFunc(slices.Clone(queries), other)
}

// onlyAllows reports whether a policy entry only permits queries from its addresses, and must not be treated as a relay itself. This is true for a group
// entry (see IsGroup) in two cases: a member of the group has asked, or all leases of the group belong to other relays.
//
// Until the first relay has asked, the result is always false, because a group then represents the relays that are expected.
func (j *joinedRelays) onlyAllows(entry *config.Relay) bool {
	if !j.anyAsked || !entry.IsGroup() {
		return false
	}
	x := j.unaskedRelay(entry)
	if len(j.members[entry]) > 0 || x.Leases == 0 {
		return true
	}
	if j.claimed == nil {
		others := slices.DeleteFunc(slices.Clone(j.seen), func(x *relay) bool { return x.Trial || x.Stranger })
		for i := range j.roster.relays {
			if r := &j.roster.relays[i]; j.known[r] == nil && !r.IsGroup() {
				others = append(others, j.unaskedRelay(r))
			}
		}
		j.claimed = claimsOf(others)
	}
	return j.claimed.cover(x, j.census)
}

// unaskedRelay builds a relay from a policy entry alone. It finds the relay's leases without using any recorded query.
func (j *joinedRelays) unaskedRelay(entry *config.Relay) *relay {
	x := configuredRelay(entry)
	if j.matchLeases(x); entry.IsGroup() {
		x.prefixes = nil // a group has no addresses of its own, because each address in it is a separate relay
	}
	return x
}

func (j *joinedRelays) rehearsedRelay(entry *config.Relay) *relay {
	x := j.unaskedRelay(entry)
	j.rehearse(x)
	return x
}

// report returns what is known about all relays together.
func (j *joinedRelays) report() *adminv1.RelayReport {
	out := &adminv1.RelayReport{
		NowMs: j.now.UnixMilli(), SinceMs: j.records.since, Nodes: j.records.nodes, NobodyAllowed: j.roster.nobodyAllowed,
	}
	all := slices.Clone(j.seen)
	for i := range j.roster.relays {
		entry := &j.roster.relays[i]
		if j.known[entry] == nil && j.census != nil {
			if x := j.rehearsedRelay(entry); len(x.Problems) > 0 {
				all = append(all, x)
			}
		}
		if j.onlyAllows(entry) {
			continue
		}
		out.Relays++
		if x := j.known[entry]; x == nil || !diagnose.AskedItself(x.Queries) {
			out.NeverAsked++
			out.NeverAskedNames = firstN(append(out.NeverAskedNames, entry.Name), maxListed)
		}
	}
	listed := map[adminv1.RelayProblem_Kind]int{}
	byLeases := slices.SortedStableFunc(slices.Values(all), func(a, b *relay) int { return cmp.Compare(b.Leases, a.Leases) })
	for _, x := range byLeases { // if many relays have the same problem, those with most customers are listed
		if x.Stranger {
			out.Strangers++
		} else if !x.Configured && !x.Trial {
			out.Relays++
		}
		for _, q := range x.Queries {
			if q.GetEnd() == adminv1.RelayQuery_RUNNING {
				out.Subscriptions++
			}
			if (q.GetType() == diagnose.ByRelayID || q.GetType() == diagnose.ByRemoteID) && !q.GetTrial() && !x.Stranger && !q.GetIpv4() {
				out.AskedByRelayData = true
			}
		}
		if i := slices.IndexFunc(x.Queries, func(q *adminv1.RelayQuery) bool {
			return !q.GetTrial() && (diagnose.ListsLeases(q) && q.GetEnd() == adminv1.RelayQuery_COMPLETE || q.GetEnd() == adminv1.RelayQuery_RUNNING)
		}); i >= 0 {
			out.Answers = append(out.Answers, &adminv1.Relay{Name: x.Name, Queries: []*adminv1.RelayQuery{withoutCustomerData(x.Queries[i])}})
		}
		if x.Quiet {
			out.Quiet++
		}
		var problems []*adminv1.RelayProblem
		for _, p := range x.Problems {
			isOfTrial := p.GetQuery().GetTrial() || x.Trial
			if (!isOfTrial || x.Stranger) && listed[p.GetKind()] < maxListed {
				listed[p.GetKind()]++
				problems = append(problems, p)
			}
		}
		if len(problems) > 0 {
			out.Troubled = append(out.Troubled, &adminv1.Relay{
				Name: x.Name, Addresses: firstN(x.Addresses, maxListed), RelayId: x.RelayId, Configured: x.Configured, Stranger: x.Stranger,
				Leases: x.Leases, MatchedBy: x.MatchedBy, Sources: x.Sources, WithoutRelayData: x.WithoutRelayData, Problems: problems,
				LeasesIpv4: x.LeasesIpv4, Entry: x.Entry, Rehearsals: x.Rehearsals,
			})
		}
	}
	slices.SortStableFunc(out.Answers, func(a, b *adminv1.Relay) int { return cmp.Compare(b.Queries[0].GetLastMs(), a.Queries[0].GetLastMs()) })
	out.Answers, out.UnaskedLeases = firstN(out.Answers, maxListed), j.countUnasked()
	out.LinksWithoutRelayData = j.findLinksWithoutRelayData()
	if out.Counts = j.census.summary(j.owners, nil, j.now); out.Counts != nil {
		out.Counts.LinkPools = j.declined.addTo(out.Counts.GetLinkPools())
	}
	return out
}

// named returns the relays whose name, address or relay-id equals name, or all relays if name is empty.
func (j *joinedRelays) named(name string) []*relay {
	all := slices.Clone(j.seen)
	for i := range j.roster.relays {
		r := &j.roster.relays[i]
		if j.known[r] != nil {
			continue
		}
		// Asking for a group by its name must find all leases of the group, including those of members that have not sent a query.
		x := j.rehearsedRelay(r)
		isRelay := name == r.Name || !j.onlyAllows(r)
		if len(x.Problems) > 0 || isRelay && (len(j.members[r]) == 0 || !claimsOf(j.members[r]).cover(x, j.census)) {
			all = append(all, x)
		}
	}
	if name != "" {
		all = filterByName(all, name)
		if a, err := typed.Address(name); len(all) == 0 && err == nil && j.roster.stanzaOf(a.String(), "") != nil {
			all = []*relay{j.roster.unnamedRelay(a)}
			j.matchLeases(all[0])
			j.rehearse(all[0])
		}
	}
	return all
}

// list returns an adminv1.Relay for each relay that matches the name, or for all relays if the name is empty. Relays with problems come first. Strangers,
// which the policy does not allow, come last.
func (j *joinedRelays) list(name string) (out []*adminv1.Relay) {
	for _, x := range j.named(name) {
		if name != "" {
			x.Links = j.linksOf(x)
		}
		x.Queries = firstN(x.Queries, maxQueries)
		out = append(out, x.Relay)
	}
	rank := func(r *adminv1.Relay) int {
		if r.GetStranger() {
			return 2
		}
		return 1 - min(len(r.GetProblems()), 1)
	}
	slices.SortStableFunc(out, func(a, b *adminv1.Relay) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), strings.Compare(a.GetName(), b.GetName()))
	})
	return out
}

// filterByName returns the relays that have this name, or are in a group with this name. If there are none, it reads name as an address or a
// relay-id.
func filterByName(all []*relay, name string) []*relay {
	if named := slices.DeleteFunc(slices.Clone(all), func(x *relay) bool { return x.Name != name && (x.group == nil || x.group.Name != name) }); len(named) > 0 {
		return named
	}
	a, _ := typed.Address(name) // no prefix contains the zero Addr
	id, _ := typed.ID(name)
	return slices.DeleteFunc(all, func(x *relay) bool {
		hasID := len(x.RelayId) > 0 && (bytes.Equal(id, x.RelayId) || name == string(x.RelayId))
		return !hasID && !slices.ContainsFunc(x.prefixes, func(p netip.Prefix) bool { return p.Contains(a) })
	})
}

// linksOf returns the links behind a relay, sorted so that the link with most leases is first. It returns at most maxListed links.
func (j *joinedRelays) linksOf(x *relay) (out []*adminv1.LinkCount) {
	for _, id := range x.links {
		if l := j.census.linkCount(id, j.declined); l.GetLeases() > 0 {
			out = append(out, l)
		}
	}
	slices.SortStableFunc(out, func(a, b *adminv1.LinkCount) int { return cmp.Compare(b.GetLeases(), a.GetLeases()) })
	return firstN(out, maxListed)
}
