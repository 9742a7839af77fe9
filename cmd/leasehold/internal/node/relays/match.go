package relays

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gaissmai/bart"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// roundGap is the longest pause between two queries of one round. A round is a series of queries that belong together, such as the queries
// that a relay sends when it starts.
const roundGap = 5 * time.Second

// selector identifies the leases that a query asks for: the address family, the query type, and the value, such as a relay-id.
type selector struct {
	ipv4      bool
	by, value string
}

func selectorOf(q *adminv1.RelayQuery) selector {
	return selector{q.GetIpv4(), q.GetType(), q.GetValue()}
}

// family holds a relay's queries and leases in one protocol, DHCPv6 or DHCPv4. Each list of queries is sorted, the newest first.
type family struct {
	queries []*adminv1.RelayQuery
	// listings has the bulk queries by relay-id, by link-address or for all leases. If the relay has sent no such query, listings has its subscriptions
	// and its queries for changes.
	listings   []*adminv1.RelayQuery
	round      []*adminv1.RelayQuery // the newest entries of listings, as long as they follow each other within roundGap
	subscribed bool

	paths      []int            // the relay's leases with relay data, as indexes into census.paths
	wholeLinks []binding.LinkID // on these links, the leases without relay data also belong to the relay
	byLinks    bool             // true if the leases were matched only by the relay's links, which other relays may share
	certain    bool             // true if the policy or the relay data proves that the leases are this relay's
	missing    uint64           // how many of the relay's leases its rehearsed query would not get

	missingParts map[part]bool // the parts of the relay's leases that its rehearsed query would not get; the value is true if a stanza hides the part
}

// classifyQueries fills in the queries, listings and round of each family of a relay.
func (j *joinedRelays) classifyQueries(x *relay) {
	for i := range x.families {
		f := &x.families[i]
		f.queries = queriesOfFamily(diagnose.OwnQueries(x.Queries), i == 1)
		var subscriptions []*adminv1.RelayQuery
		for _, q := range f.queries {
			runs := q.GetEnd() == adminv1.RelayQuery_RUNNING
			if f.subscribed = f.subscribed || runs; diagnose.ListsLeases(q) && q.GetKind() == adminv1.RelayQuery_BULK {
				f.listings = append(f.listings, q)
			} else if subscribes := diagnose.ListsLeases(q) && q.GetKind() == adminv1.RelayQuery_SUBSCRIPTION; subscribes || diagnose.AsksForChanges(q) {
				subscriptions = append(subscriptions, q)
			}
		}
		if len(f.listings) == 0 {
			f.listings = subscriptions
		}
		for k, q := range f.listings {
			if k > 0 && startMS(f.listings[k-1])-q.GetLastMs() > roundGap.Milliseconds() {
				break
			}
			f.round = f.listings[:k+1]
			if s := selectorOf(q); !q.GetTrial() && !slices.Contains(j.askers[s], x) {
				j.askers[s] = append(j.askers[s], x)
			}
		}
	}
}

// startMS returns when a query arrived, in Unix milliseconds.
func startMS(q *adminv1.RelayQuery) int64 { return q.GetLastMs() - q.GetTookUs()/1000 }

func relayIDOf(q *adminv1.RelayQuery) []byte {
	if q.GetType() != diagnose.ByRelayID {
		return nil
	}
	id, _ := binding.ParseHex(q.GetValue()) // a malformed query has none
	return id
}

// otherAskers returns the allowed relays, except x, that ask for the same leases as q. It returns at most maxListed.
func (j *joinedRelays) otherAskers(x *relay, q *adminv1.RelayQuery) []*relay {
	return slices.DeleteFunc(slices.Clone(firstN(j.askers[selectorOf(q)], maxListed)), func(o *relay) bool { return o == x || o.Stranger })
}

// askedRelayID guesses a relay's own relay-id from its queries. If the relay has changed to a new id, the result is still the old id, as long
// as leases have the old id and no other relay asks for it. For a program that asks by many ids, the result is the newest id.
func (j *joinedRelays) askedRelayID(x *relay, f *family, c *census) (id []byte) {
	var oldest *adminv1.RelayQuery
	ids := map[string]bool{}
	for _, q := range f.listings {
		asked := relayIDOf(q)
		if id == nil {
			id = asked
		}
		if c == nil || q.GetTrial() || len(c.byRelayID[string(asked)]) == 0 {
			continue
		}
		ids[string(asked)] = true
		if len(j.otherAskers(x, q)) == 0 && j.roster.owners[string(asked)] == "" && (oldest == nil || q.GetFirstMs() < oldest.GetFirstMs()) {
			oldest = q
		}
	}
	if oldest != nil && len(ids) <= 2 {
		return relayIDOf(oldest)
	}
	return id
}

// matchLeases finds the leases of a relay, in each family.
func (j *joinedRelays) matchLeases(x *relay) {
	configured := x.RelayId
	for i := range x.families {
		f, c := &x.families[i], j.census.ofFamily(i == 1)
		asked := j.askedRelayID(x, f, c)
		if len(x.RelayId) == 0 {
			x.RelayId = asked
		}
		if c != nil {
			x.matchFamily(j.roster, c, i == 1, f, configured, asked)
		}
	}
	slices.Sort(x.Sources)
}

// ownPaths returns the paths of a relay's leases. It first tries the relay-id in the policy (configured). If no lease has that id, it uses the
// relay-id that the relay asks by (asked). But if leases came through the relay's addresses, and none of them has the asked id, it returns the
// paths of those leases.
func (x *relay) ownPaths(c *census, configured, asked []byte) (paths []int, by string, certain bool) {
	if paths = c.byRelayID[string(configured)]; len(paths) > 0 {
		return paths, diagnose.ByRelayID, true
	}
	paths, through := c.byRelayID[string(asked)], c.pathsThrough(x.prefixes)
	if len(through) == 0 || slices.ContainsFunc(paths, func(i int) bool { _, both := slices.BinarySearch(through, i); return both }) {
		return paths, diagnose.ByRelayID, len(through) > 0
	}
	return through, diagnose.ByAddress, true
}

// pathsWithoutID finds the relay's leases from a time when the relay did not send its relay-id. It returns them as indexes into c.paths (see relayPath).
// withID has the relay's paths that do have the id. A path without an id belongs to the relay in two cases:
//
//   - It goes through one of the relay's addresses.
//   - It is on the same link as a path in withID, and goes through no other relay of the policy.
func (x *relay) pathsWithoutID(r *roster, c *census, withID []int) []int {
	isOtherRelay := func(a netip.Addr) bool {
		entry, ok := r.byAddress.Lookup(a)
		return ok && !slices.ContainsFunc(entry.Prefixes(), func(p netip.Prefix) bool { return slices.ContainsFunc(x.prefixes, p.Overlaps) })
	}
	paths, seen := c.pathsThrough(x.prefixes), map[binding.LinkID]bool{}
	for _, own := range withID {
		id := c.paths[own].link
		if seen[id] {
			continue
		}
		seen[id] = true
		for _, i := range c.index().onLink[id] {
			if c.index().relayID[i] == "" && !slices.ContainsFunc(c.paths[i].relays, isOtherRelay) {
				paths = append(paths, i)
			}
		}
	}
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(i int) bool { return c.index().relayID[i] != "" })
}

// matchFamily finds the relay's leases in one address family, and adds their counts to x. It first tries ownPaths. If ownPaths finds no leases,
// matchFamily takes the leases on the links that the relay asks for.
//
// For DHCPv4 it then also takes the links that contain an address of the relay. IPv4 leases do not store their relay's address, but a relay has an address
// (giaddr) on each of its links. If another relay is on the same link, its leases are left out only if the policy has its relay-id.
func (x *relay) matchFamily(r *roster, c *census, ipv4 bool, f *family, configured, asked []byte) {
	paths, by, certain := x.ownPaths(c, configured, asked)
	if by == diagnose.ByRelayID && len(paths) > 0 && !ipv4 {
		paths = slices.Concat(paths, x.pathsWithoutID(r, c, paths))
	}
	links := map[binding.LinkID]bool{}
	for _, i := range paths {
		links[c.paths[i].link] = true
	}
	if f.paths, f.certain, f.byLinks = slices.Clone(paths), certain, len(paths) == 0; f.byLinks {
		links, by = c.selectedBy(f.listings).links, diagnose.MatchedByLink
		for _, p := range x.prefixes {
			if ipv4 && p.Addr().Is4() {
				for _, id := range c.linksAt(p) {
					links[id] = true
				}
			}
		}
	}
	var leases uint64
	for _, id := range slices.Sorted(maps.Keys(links)) {
		on := cmp.Or(c.links[id], &linkCount{})
		if x.links = append(x.links, id); !ipv4 { // many DHCPv4 relays send no option 82
			x.WithoutRelayData += on.withoutRelayData
		}
		if f.byLinks {
			leases, f.wholeLinks = leases+on.withoutRelayData, append(f.wholeLinks, id)
			f.paths = append(f.paths, c.index().onLink[id]...)
		}
	}
	if f.byLinks && ipv4 {
		f.paths = slices.DeleteFunc(f.paths, func(i int) bool { return r.owners[c.index().relayID[i]] != "" })
	}
	for _, i := range f.paths {
		if x.Unrenewed += c.paths[i].unrenewed; !slices.Contains(x.Sources, c.paths[i].source) {
			x.Sources = append(x.Sources, c.paths[i].source)
		}
	}
	if leases += c.leasesOn(f.paths); ipv4 {
		x.LeasesIpv4 = leases
	}
	if x.Leases += leases; leases > 0 && x.MatchedBy != by {
		x.MatchedBy = strings.TrimPrefix(x.MatchedBy+" and "+by, " and ")
	}
}

// linksAt returns the links at p, which is an address or a prefix of a relay. These are the links that contain the first address of p, and the links inside
// p that have leases.
func (c *census) linksAt(p netip.Prefix) []binding.LinkID {
	links := slices.Collect(c.table.Containing(p.Addr()))
	for _, inside := range c.index().links.Subnets(p) {
		links = append(links, inside...)
	}
	return links
}

// pathIndex lists the paths on each link, and says which paths have a relay-id. It is built on first use.
type pathIndex struct {
	once    sync.Once
	onLink  map[binding.LinkID][]int
	relayID []string                     // the relay-id of each path, by path index; for a path with several relay-ids, any one of them
	links   bart.Table[[]binding.LinkID] // the links that have leases, by their prefixes
}

func (c *census) index() *pathIndex {
	x := &c.pathIndex
	x.once.Do(func() {
		x.onLink, x.relayID = map[binding.LinkID][]int{}, make([]string, len(c.paths))
		for i, p := range c.paths {
			x.onLink[p.link] = append(x.onLink[p.link], i)
		}
		for id, paths := range c.byRelayID {
			for _, i := range paths {
				x.relayID[i] = id
			}
		}
		for id := range c.links {
			for _, p := range c.table.Prefixes(id) {
				others, _ := x.links.Get(p)
				x.links.Insert(p, append(others, id))
			}
		}
	})
	return x
}

// selection is a subset of the leases of a census. It consists of whole links, and of single entries of census.paths.
type selection struct {
	links map[binding.LinkID]bool
	paths map[int]bool
}

func (v selection) has(id binding.LinkID, path int) bool { return v.links[id] || v.paths[path] }

// selectedBy returns the leases that queries by link-address and by relay-id select.
func (c *census) selectedBy(queries []*adminv1.RelayQuery) selection {
	v := selection{map[binding.LinkID]bool{}, map[int]bool{}}
	for _, q := range queries {
		if a, err := netip.ParseAddr(q.GetValue()); err == nil && q.GetType() == diagnose.ByLink {
			for _, id := range c.selectedLinks(a) {
				v.links[id] = true
			}
		}
		for _, i := range c.byRelayID[string(relayIDOf(q))] {
			v.paths[i] = true
		}
	}
	return v
}

// countUnasked counts the relayed leases for which no relay has asked. It skips a family in which nobody asks, because that family needs no
// leasequery. It also skips the leases of a relay whose queries may have been lost with a node.
func (j *joinedRelays) countUnasked() (leases uint64) {
	for n, ipv4 := range []bool{false, true} {
		c := j.census.ofFamily(ipv4)
		if c == nil {
			return 0
		}
		claimed, used := make([]bool, len(c.paths)), false
		for _, x := range j.seen {
			f := &x.families[n]
			asked := diagnose.AskedItself(f.queries)
			if used = used || asked; asked || j.mayHaveAskedUnseen(&x.families[1-n]) {
				for _, i := range f.paths {
					claimed[i] = true
				}
			}
		}
		for i, is := range claimed {
			if used && !is {
				leases += c.paths[i].leases
			}
		}
	}
	return leases
}

// mayHaveAskedUnseen reports whether a relay of which only the queries of one family are known may have asked for the other at a node that has
// forgotten that since. A relay asks for both at about the same time. So that is ruled out by a bulk query some minutes ago, if the nodes remember
// all queries since.
func (j *joinedRelays) mayHaveAskedUnseen(known *family) bool {
	isEvidence := func(ms int64) bool { return ms >= j.records.since && j.now.Sub(time.UnixMilli(ms)) > 2*quietAfter }
	return diagnose.AskedItself(known.queries) && !slices.ContainsFunc(known.queries, func(q *adminv1.RelayQuery) bool {
		return q.GetKind() == adminv1.RelayQuery_BULK && (isEvidence(q.GetFirstMs()) || isEvidence(q.GetLastMs()))
	})
}
