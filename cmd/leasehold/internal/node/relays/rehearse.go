package relays

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/bulk"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// A rehearsal simulates a relay's query, to find out which leases the relay would get if it asked now. Every query and every access rule treats all leases
// of one path (see relayPath) alike. So the query engine is asked about only one sample lease of each path. A rehearsal therefore does not read all
// leases, and shows the effect of a policy change at once.

// part is a set of leases that an answer contains completely or not at all. It is either one path, or the leases without relay data on one link.
type part struct {
	link binding.LinkID
	path int // an index into census.paths, or noPath for the link's leases without relay data
}

const noPath = -1

// parts returns the parts that make up the relay's leases in this family.
func (f *family) parts(c *census) (all []part) {
	for _, i := range f.paths {
		all = append(all, part{c.paths[i].link, i})
	}
	for _, id := range f.wholeLinks {
		if on := c.links[id]; on != nil && on.withoutRelayData > 0 {
			all = append(all, part{id, noPath})
		}
	}
	return all
}

func (c *census) leasesIn(p part) uint64 {
	if p.path == noPath {
		return c.links[p.link].withoutRelayData
	}
	return c.paths[p.path].leases
}

// judge passes a sample lease of the part p to the query engine. It reports whether the query selects the part, and whether the stanza permits it.
func (c *census) judge(judge leasequery.Judge, p part) (isSelected, isPermitted bool) {
	e := binding.Entry{Prefix: netip.PrefixFrom(netip.IPv6Unspecified(), 128)}
	if c.isIPv4 {
		e.Prefix = netip.PrefixFrom(netip.IPv4Unspecified(), 32)
	}
	if p.path != noPath {
		e.Chain, e.Options = c.paths[p.path].chain, c.paths[p.path].options
	}
	return judge(c.table.Prefixes(p.link), &e)
}

// rehearse simulates the queries of the relay x, and stores the results in x.Rehearsals. It adds a problem for each query that would not get all of the
// relay's leases. Call matchLeases first.
func (j *joinedRelays) rehearse(x *relay) {
	if j.census == nil || j.census.isFull() {
		return
	}
	for n := range x.families {
		c := j.census.ofFamily(n == 1)
		r := j.rehearseFamily(x, c, n)
		if r.GetLeases() > 0 && r.GetFrom() != "" {
			x.Rehearsals = append(x.Rehearsals, r)
		}
		if x.families[n].missing = r.GetMissing(); r.GetMissing() > 0 {
			x.Entry = cmp.Or(x.Entry, r.GetEntry())
			x.Problems = append(x.Problems, &adminv1.RelayProblem{Kind: adminv1.RelayProblem_HIDDEN, Leases: r.GetMissing(), Names: r.GetLinks(),
				Query: &adminv1.RelayQuery{From: r.GetFrom(), Ipv4: r.GetIpv4()}})
		}
	}
	if len(x.Rehearsals) == 0 {
		isLimited := func(p netip.Prefix) bool { return limits(j.stanzaFor(x, p.Addr())) }
		x.Rehearsals = []*adminv1.Rehearsal{{Limited: len(x.policyRelayID()) > 0 || slices.ContainsFunc(x.askingPrefixes(), isLimited)}}
	}
}

func limits(stanza *leasequery.Requestor) bool {
	return stanza == nil || stanza.Restricted != nil || len(stanza.QueryTypes) > 0
}

// rehearseFamily simulates a query from each address of the relay, in the family with index n. A lease counts as missing if at least one of these queries
// would not get it.
func (j *joinedRelays) rehearseFamily(x *relay, c *census, n int) *adminv1.Rehearsal {
	own := x.families[n].parts(c)
	// The map missing has the parts that a query would not get. The value is true if a stanza hides the part.
	out, missing, worst := &adminv1.Rehearsal{Ipv4: c.isIPv4}, map[part]bool{}, -1
	for _, from := range j.addressesOf(x, c) {
		asker, asked, stanza := x, own, j.stanzaFor(x, from)
		if x.isGroup() && limits(stanza) { // each address of the group is a relay, and needs only its own leases
			asker = j.roster.unnamedRelay(from)
			j.matchLeases(asker)
			asked = asker.families[n].parts(c)
		}
		query := j.chooseQuery(asker, c, n, stanza)
		query.From = from
		lacking, refusal := j.findMissing(c, query, asked, x.isGroup() && !limits(stanza))
		if maps.Copy(missing, lacking); len(lacking) > worst {
			worst, out.From, out.Type, out.Refusal, out.Entry = len(lacking), from.String(), nameOfType(query.Type), refusal, ""
			if stanza != nil {
				out.Entry = policydoc.StanzaName(config.Requestor{Name: stanza.Name, Prefixes: stanza.Prefixes, Names: stanza.Names})
			}
		}
	}
	x.families[n].missingParts = missing
	for _, p := range own {
		leases := c.leasesIn(p)
		isHidden, isMissing := missing[p]
		if out.Leases += leases; !isMissing {
			continue
		}
		if out.Missing += leases; isHidden {
			out.Hidden += leases
		}
		if name := c.nameOfLink(p.link); len(out.Links) < maxListed && !slices.Contains(out.Links, name) {
			out.Links = append(out.Links, name)
		}
	}
	return out
}

// findMissing returns the parts that a query would not get. The value in the map is true if the query's stanza hides the part.
func (j *joinedRelays) findMissing(c *census, query leasequery.Rehearsal, asked []part, getsAll bool) (missing map[part]bool, refusal string) {
	var judge leasequery.Judge
	switch {
	case query.Requestor == nil:
		refusal = "the policy does not have this address"
	case c.isIPv4 && !j.roster.answersIPv4:
		refusal = "this node has no leasequery.listen_ipv4"
	case getsAll:
		return nil, ""
	default:
		judge, refusal = bulk.Rehearse(query, c.isIPv4)
	}
	missing = map[part]bool{}
	for _, p := range asked {
		if judge == nil {
			missing[p] = false
		} else if isSelected, isPermitted := c.judge(judge, p); !isSelected || !isPermitted {
			missing[p] = !isPermitted
		}
	}
	return missing, refusal
}

// addressesOf returns the addresses from which a relay sends its queries in the family of the census c. If the relay has a whole prefix, addressesOf takes
// from it the addresses that appear in leases or queries. For DHCPv6, it returns IPv4 addresses only if the relay has no IPv6 address.
func (j *joinedRelays) addressesOf(x *relay, c *census) (all []netip.Addr) {
	prefixes := x.askingPrefixes()
	hasIPv6 := slices.ContainsFunc(prefixes, isIPv6)
	for _, p := range prefixes {
		if p.Addr().Is4() != (c.isIPv4 || !hasIPv6) {
			continue
		}
		before := len(all)
		for _, s := range c.addressesIn(p) {
			all = append(all, s.address)
		}
		if c.isIPv4 && x.isGroup() { // IPv4 leases do not store their relay's address, so assume a relay at the first host address of each link
			for link := range c.index().links.Subnets(p) {
				all = append(all, link.Addr().Next())
			}
		}
		for _, q := range x.Queries {
			if from, err := netip.ParseAddr(q.GetFrom()); err == nil && q.GetIpv4() == c.isIPv4 && p.Contains(from) && !slices.Contains(all, from) {
				all = append(all, from)
			}
		}
		if len(all) == before {
			all = append(all, p.Addr())
		}
	}
	return slices.DeleteFunc(slices.Compact(all), func(a netip.Addr) bool {
		entry, _ := j.roster.byAddress.Lookup(a)
		hasOwnRehearsal := entry != nil && entry.Name != x.Name || j.hasAsked[a]
		return x.isGroup() && hasOwnRehearsal
	})
}

// stanzaFor returns the stanza that applies when the relay x asks from the given address, or nil. A stanza may match by certificate, but a relay's
// certificate is known only after a query. Until then, the relay is assumed to have a certificate of the stanza with the relay's name.
func (j *joinedRelays) stanzaFor(x *relay, from netip.Addr) *leasequery.Requestor {
	return j.roster.stanzaOf(from.String(), cmp.Or(x.certified.GetCertificate(), j.roster.certificates[x.Name]))
}

// chooseQuery returns the query that a relay is assumed to send to get its leases. A relay with a relay-id is assumed to ask by that id. For other relays,
// chooseQuery picks a query type that the stanza allows.
func (j *joinedRelays) chooseQuery(x *relay, c *census, n int, stanza *leasequery.Requestor) leasequery.Rehearsal {
	f, id := &x.families[n], x.policyRelayID()
	isInLeases := func(ipv4 bool) bool { return len(j.census.ofFamily(ipv4).byRelayID[string(id)]) > 0 }
	hasOnlyThisFamily := !f.byLinks
	if c.isIPv4 {
		hasOnlyThisFamily = !slices.ContainsFunc(x.prefixes, isIPv6)
	}
	isLackedByLeases := len(id) > 0 && hasOnlyThisFamily && !isInLeases(!c.isIPv4)
	if isInLeases(c.isIPv4) || isLackedByLeases {
		return leasequery.Rehearsal{Requestor: stanza, Type: dhcpv6.QueryByRelayID, RelayID: id}
	}
	types := []dhcpv6.QueryType{dhcpv6.QueryByLinkAddress, dhcpv6.QueryByAddress, dhcpv6.QueryByClientID, dhcpv6.QueryByRemoteID, dhcpv6.QueryByRelayID}
	lacksRelayID := func(path int) bool { return c.index().relayID[path] == "" }
	isInPolicy := x.Configured || x.group != nil
	if c.isIPv4 {
		types = append([]dhcpv6.QueryType{dhcpv6.QueryByAddress, leasequery.QueryByMAC, leasequery.QueryForAll}, types[2:]...)
	} else if isInPolicy && !f.byLinks && !slices.ContainsFunc(f.paths, lacksRelayID) {
		types = []dhcpv6.QueryType{dhcpv6.QueryByRelayID, dhcpv6.QueryByLinkAddress}
	}
	return leasequery.Rehearsal{Requestor: stanza, Type: types[max(slices.IndexFunc(types, stanza.Allows), 0)]}
}

func isIPv6(p netip.Prefix) bool { return p.Addr().Is6() }

func (c *census) nameOfLink(id binding.LinkID) string {
	if prefixes := c.table.Prefixes(id); len(prefixes) > 0 {
		return prefixes[0].String()
	}
	return "no link"
}
