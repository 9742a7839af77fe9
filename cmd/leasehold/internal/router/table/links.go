package table

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/gaissmai/bart"
)

// link is a link whose leases the router queries. It is kept as long as it has leases, even if its interface is down (RFC 8987 S-2).
type link struct {
	address    netip.Addr // the link-address to use in queries
	further    bool       // the link is behind another relay (Config.Further)
	interfaces int        // how many addresses the router's customer interfaces have on this link
	answered   uint32     // the last round in which a server reported all clients of this link
	answeredAt time.Time  // when a server last reported all clients of this link
	asked      uint32     // the last round in which this link was queried
	shared     bool       // several interfaces have been on this link at the same time
	lastAnswer evidence   // the transaction times in the newest answer for this link

	// departed has the addresses of interfaces that have left the link to others. Their leases look like those of a partner router.
	departed map[netip.Addr]bool
}

// noteDeparture records the addresses of the port old on shared links that it leaves. p is its new version, or nil.
func (t *Table) noteDeparture(old, p *port) {
	for _, a := range old.Addresses {
		hasLeft := p == nil || !p.isOn(a.Addr())
		if hasLeft && len(t.byAddress[a.Addr()]) == 1 && t.hasOtherCustomers(a, old) {
			t.markDeparted(a.Addr())
		}
	}
}

func (t *Table) markDeparted(a netip.Addr) {
	if _, l := longestMatch(t.links, t.lengths, a); l != nil {
		l.departed[a] = true
	}
}

// identifiesPort reports whether the address a belongs to one of several ports on its link, or to one that has departed.
func (t *Table) identifiesPort(a netip.Addr) bool {
	if on := t.byAddress[a]; len(on) > 0 {
		return len(on) == 1 && len(t.linkPorts(a)) > 1 && !t.anyPort(on).Session
	}
	_, l := longestMatch(t.links, t.lengths, a)
	return l != nil && l.departed[a]
}

// needsID reports whether a lease needs an Interface-Id to identify its interface, because the link-address "a" has been on several interfaces at the same
// time. The result stays true even while only one interface has the address, for example soon after a start.
//
// An address that moves is also on two interfaces for a moment. To exclude that case, the leases of the address must have different Interface-Ids, unless
// sessions share the address.
func (t *Table) needsID(a netip.Addr) bool {
	isOfSessions := t.sessionAddresses[a] && !t.config.SubscriberAddresses
	return t.sharedAddresses[a] && (isOfSessions || len(t.idsAt[a]) > 1)
}

// countInterfaceID adds n to the number of leases that have the link-address and the Interface-Id of l.
func (t *Table) countInterfaceID(l *Lease, n int) {
	level := clientLevel(l.Levels)
	if level.ID == nil {
		return
	}
	if t.idsAt[level.Link] == nil {
		t.idsAt[level.Link] = map[string]int{}
	}
	ids, before := t.idsAt[level.Link], t.needsID(level.Link)
	if ids[string(level.ID)] += n; ids[string(level.ID)] == 0 {
		delete(ids, string(level.ID))
	}
	if t.needsID(level.Link) != before {
		t.replanRoutesOn(t.byAddress[level.Link])
		t.replanWaiting(linkDependency(level.Link))
	}
}

// hasOtherCustomers reports whether another port than p has routes on the link of the address a, or may have lost them by a departure.
// Any other may be there to replace p.
func (t *Table) hasOtherCustomers(a netip.Prefix, p *port) bool {
	_, l := longestMatch(t.links, t.lengths, a.Addr())
	hasDepartures := l != nil && len(l.departed) > 0
	for index := range t.onLink[a.Masked()] {
		if index != p.Index && (hasDepartures || len(t.routesOn[index]) > 0) {
			return true
		}
	}
	return false
}

// mostHostLinks is how many /128 addresses of sessions within one /64 count as links of their own. A few may select different subnets at the
// DHCP server. More are those of single subscribers, and each query would fetch the same subnet again.
const mostHostLinks = 16

// linkOf returns the link that an interface's address is on. A prefix shorter than /64 is narrowed to /64, because a server may divide a larger
// prefix into several links.
func (t *Table) linkOf(address netip.Prefix) netip.Prefix {
	if address.IsSingleIP() && t.joined[address.Addr()] {
		return netip.PrefixFrom(address.Addr(), dependencyBits)
	}
	return netip.PrefixFrom(address.Addr(), max(address.Bits(), 64))
}

// noteSessionAddress must be called before a session's address becomes a link.
func (t *Table) noteSessionAddress(a netip.Addr) {
	if t.sessionAddresses[a] {
		return
	}
	t.sessionAddresses[a] = true
	around := linkDependency(a).link
	t.hostLinks[around]++
	if t.hostLinks[around] > mostHostLinks && t.links[netip.PrefixFrom(a, a.BitLen())] == nil {
		t.joined[a] = true
	}
}

// addLink returns the link with the prefix, and creates it if it is new. Queries for a new link use the address in p.
func (t *Table) addLink(p netip.Prefix) *link {
	l := t.links[p.Masked()]
	if l == nil {
		l = &link{address: p.Addr(), lastAnswer: evidence{}, departed: map[netip.Addr]bool{}}
		t.links[p.Masked()], t.lengths, t.newLinks = l, withLength(t.lengths, p.Bits()), append(t.newLinks, p.Masked())
	}
	return l
}

func withLength(lengths []int, bits int) []int {
	i, found := slices.BinarySearchFunc(lengths, bits, func(a, b int) int { return cmp.Compare(b, a) })
	if found {
		return lengths
	}
	return slices.Insert(lengths, i, bits)
}

// longestMatch returns the longest key of m that contains a, and its value. lengths has the prefix lengths of the keys, the longest first.
func longestMatch[V any](m map[netip.Prefix]V, lengths []int, a netip.Addr) (p netip.Prefix, v V) {
	for _, bits := range lengths {
		p := netip.PrefixFrom(a, bits).Masked()
		if v, ok := m[p]; ok {
			return p, v
		}
	}
	return p, v
}

// overlapping yields the prefixes of a tree that contain p, or lie within it.
func overlapping(tree *bart.Lite, p netip.Prefix) iter.Seq[netip.Prefix] {
	return func(yield func(netip.Prefix) bool) {
		for q := range tree.Supernets(p) {
			if !yield(q) {
				return
			}
		}
		tree.Subnets(p)(yield)
	}
}

// LinkOf returns the link of a client whose relay data has the given levels. The result is not masked: its address is the link-address to use in queries.
// The result is invalid if the table has no such link.
func (t *Table) LinkOf(levels []Level) netip.Prefix {
	p, _ := longestMatch(t.links, t.lengths, clientLink(levels))
	return netip.PrefixFrom(clientLink(levels), p.Bits())
}

// HasNewLinks reports whether there is a link that nobody has asked for.
func (t *Table) HasNewLinks() bool { return len(t.newLinks) > 0 }

// TakeNewLinks returns the links that nobody has asked for, like BeginRound. Their answers only add leases.
func (t *Table) TakeNewLinks() (out []netip.Prefix) {
	for _, p := range slices.Compact(t.newLinks) {
		out = append(out, netip.PrefixFrom(t.links[p].address, p.Bits()))
	}
	t.newLinks = nil
	return out
}
