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

// restrictor decides which bindings a requestor with a Restriction may see. It caches the results for the link and the relay chain that it checked
// last.
type restrictor struct {
	applies   bool // false if the requestor may see everything
	links     []netip.Prefix
	relayIDs  [][]byte
	addresses []netip.Addr
	own       [1]netip.Addr // the requestor's source address, used if the Restriction is empty

	chain        *byte          // identifies the relay chain that was checked last; points to its first octet
	link         binding.LinkID // the link that was checked last
	linkVisible  bool           // whether the requestor may see all bindings on x.link
	chainVisible bool           // whether the requestor may see the bindings with x.chain
}

// begin initializes x with the Restriction of the requestor r. peer is the source address of the query.
func (x *restrictor) begin(r *Requestor, peer netip.Addr) {
	if r == nil || r.Restricted == nil {
		x.applies = false
		return
	}
	to := r.Restricted
	*x = restrictor{applies: true, links: to.Links, relayIDs: to.RelayIDs, addresses: to.Addresses}
	if len(to.Links) == 0 && len(to.RelayIDs) == 0 && len(to.Addresses) == 0 {
		x.own[0] = peer.Unmap().WithZone("")
		x.addresses = x.own[:]
	}
}

// forgetChain clears the cached result for the last relay chain. Call it before each client. The cache identifies a chain by its memory address, and
// a cursor may reuse that memory for a different chain.
func (x *restrictor) forgetChain() { x.chain = nil }

// forgetLink clears the cached result for the last link. Call it before using a new view, because the link's prefixes may be different in the new
// view.
func (x *restrictor) forgetLink() { x.link, x.linkVisible = 0, false }

// permits reports whether the requestor may see a binding on the link.
func (x *restrictor) permits(view binding.View, link binding.LinkID, e *binding.Entry) bool {
	if x.link != link {
		x.link, x.linkVisible = link, holdsLink(x.links, view.LinkPrefixes(link))
	}
	return x.linkVisible || x.permitsChain(e.Chain)
}

func (x *restrictor) permitsChain(c binding.Chain) bool {
	if len(c) == 0 {
		return false
	}
	if x.chain != &c[0] {
		x.chain, x.chainVisible = &c[0], x.holdsChain(c)
	}
	return x.chainVisible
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

// holdsChain reports whether a relay chain contains one of the restriction's addresses or relay-ids. A relay's address can appear in two places. It
// can be the link-address in the relay's own Relay-forward message, or the peer-address in the enclosing message.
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

// names reports whether the restriction lists the address a. It returns false for ::, which stands for an unknown address.
func (x *restrictor) names(a netip.Addr) bool {
	return !a.IsUnspecified() && slices.Contains(x.addresses, a)
}
