package table

import (
	"iter"
	"net/netip"

	"github.com/leasehold/leasehold/protocol/requestor"
)

// This file handles host routes for leased addresses. If each customer has its own interface on a shared link, the route of the link leads to only one of
// these interfaces, or to none. Each leased address then gets a host route, by the same rules as a delegated prefix. On an ordinary link, leased addresses
// need no route, and the table does not store them.
//
// The next hop of a host route is the address itself, unless it is behind a further relay. Linux refuses a route through an address whose own
// route has a gateway.

// listRouted yields the prefixes of a client, and those of its addresses that may need a route or have had one. The second value is true for an
// address. found is the result of locateClient.
func (t *Table) listRouted(c *requestor.Client, found *Lease) iter.Seq2[requestor.Prefix, bool] {
	return func(yield func(requestor.Prefix, bool) bool) {
		for _, p := range c.Prefixes {
			if !yield(p, false) {
				return
			}
		}
		for _, a := range c.Addresses {
			host := netip.PrefixFrom(a.Address, a.Address.BitLen())
			isWanted := t.leases[host] != nil || (found.Link.IsValid() && t.needsHostRoute(a.Address, found.Levels))
			if isWanted && !yield(requestor.Prefix{Prefix: host, Valid: a.Valid}, true) {
				return
			}
		}
	}
}

// needsHostRoute reports whether the route of its link may not lead to a client's address, although the relay data says where the client is.
func (t *Table) needsHostRoute(a netip.Addr, levels []Level) bool {
	if len(levels) == 0 {
		return false
	}
	if on := t.linkPorts(a); len(on) > 0 {
		_, l := longestMatch(t.links, t.lengths, clientLink(levels))
		_, hasRoute := t.installed[netip.PrefixFrom(a, a.BitLen())] // the other interfaces may only be down
		return len(on) > 1 || hasRoute || t.anyPort(on).Session || (l != nil && l.shared)
	}
	return !t.further.Contains(a) // the operator routes such a link to its relay
}

// anyPort returns one of a set of ports that is not empty.
func (t *Table) anyPort(indexes ports) (p *port) {
	for index := range indexes {
		return t.ports[index]
	}
	return nil
}
