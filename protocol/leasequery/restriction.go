package leasequery

import (
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Restriction limits which bindings a requestor can see, normally to the bindings of the clients behind that relay. A binding is visible if
// it matches any of the fields. If all fields are empty, a binding is visible if it was relayed through the requestor's source address.
type Restriction struct {
	Links     []netip.Prefix // a binding is visible if a prefix of its link lies inside one of these prefixes
	RelayIDs  [][]byte       // a binding is visible if its relay chain contains one of these relay-ids
	Addresses []netip.Addr   // a binding is visible if one of these is the link-address or source address of a relay in its relay chain
}

// MatchesIPv4 reports whether the restriction can match any IPv4 lease. DHCPv4 servers do not store the address of a lease's relay, so only
// Links and RelayIDs can match.
func (r *Restriction) MatchesIPv4() bool {
	return len(r.RelayIDs) > 0 || slices.ContainsFunc(r.Links, func(p netip.Prefix) bool { return p.Addr().Is4() })
}

// HoldsLink reports whether the restriction makes all bindings on a link visible. The argument lists the prefixes of the link.
func (r *Restriction) HoldsLink(prefixes []netip.Prefix) bool { return holdsLink(r.Links, prefixes) }

// restrictor applies a Restriction to the bindings of one answer.
type restrictor struct {
	links     []netip.Prefix
	relayIDs  [][]byte
	addresses []netip.Addr

	link      binding.LinkID // the link that was checked last
	linkSeen  bool           // cached result: whether all bindings on link are visible
	chain     *byte          // the chain that was checked last; a client's bindings mostly share one
	chainSeen bool
	own       [1]netip.Addr // the requestor's source address, used if the Restriction is empty
}

// of makes x the restrictor for a request and returns it; nil when the requestor may see everything.
func (x *restrictor) of(r *Requestor, peer netip.Addr) *restrictor {
	if r == nil || r.Restricted == nil {
		return nil
	}
	to := r.Restricted
	*x = restrictor{links: to.Links, relayIDs: to.RelayIDs, addresses: to.Addresses, own: x.own}
	if len(to.Links) == 0 && len(to.RelayIDs) == 0 && len(to.Addresses) == 0 {
		x.own[0] = peer.Unmap().WithZone("")
		x.addresses = x.own[:]
	}
	return x
}

// forget clears the cached chain before the next client, because the previous client's octets may have been overwritten.
func (x *restrictor) forget() {
	if x != nil {
		x.chain = nil
	}
}

// renew clears the cached link before another view is used, in which the link can have other prefixes.
func (x *restrictor) renew() {
	if x != nil {
		x.link, x.linkSeen = 0, false
	}
}

// permits reports whether the policy lets the requestor see the entry, which is on the link.
func (x *restrictor) permits(view binding.View, link binding.LinkID, e *binding.Entry) bool {
	if x == nil {
		return true
	}
	if x.link != link {
		x.link, x.linkSeen = link, holdsLink(x.links, view.LinkPrefixes(link))
	}
	if x.linkSeen {
		return true
	}
	if len(e.Chain) == 0 {
		return false
	}
	if x.chain != &e.Chain[0] {
		x.chain, x.chainSeen = &e.Chain[0], x.holdsChain(e.Chain)
	}
	return x.chainSeen
}

func holdsLink(allowed, prefixes []netip.Prefix) bool {
	for _, p := range prefixes {
		for _, r := range allowed {
			if r.Bits() <= p.Bits() && r.Contains(p.Addr()) {
				return true
			}
		}
	}
	return false
}

// holdsChain looks for the requestor in a relay chain. A relay is there as the link-address of its own level, or as the peer-address of the
// level outside it.
func (x *restrictor) holdsChain(c binding.Chain) bool {
	source := c.Sender()
	for l := range c.Levels {
		if x.names(source) || x.names(l.Link) {
			return true
		}
		source = l.Peer
	}
	for id := range c.RelayIDs {
		for _, want := range x.relayIDs {
			if string(id) == string(want) {
				return true
			}
		}
	}
	return false
}

// names reports whether an address is one of the requestor's. The unspecified address, which stands for an unknown one, never is.
func (x *restrictor) names(a netip.Addr) bool {
	return !a.IsUnspecified() && slices.Contains(x.addresses, a)
}
