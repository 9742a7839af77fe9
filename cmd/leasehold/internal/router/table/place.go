package table

import (
	"bytes"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"
)

const (
	// shortestPrefix is the fewest bits that a delegated prefix can have. A wrong lease must not take over the default route.
	shortestPrefix = 16
	// sessionSlack is how far the age of a session and that of its lease may be wrong.
	sessionSlack = 5 * time.Second
	causeBits    = 64
)

// placement is the route of a lease, or why it has none.
type placement struct {
	route  Route
	why    string
	unsure bool     // nothing shows that the customer has left its place
	last   Route    // if unsure: the route that it had, also while that interface is down
	causes [2]cause // after whose change it may be placed
}

// cause is the interface with a name, or the interfaces on a link. The zero cause is any interface.
type cause struct {
	name string
	link netip.Prefix
}

func causeOf(a netip.Addr) cause { return cause{link: netip.PrefixFrom(a, causeBits).Masked()} }

// wrong is the placement of a lease that must have no route.
func wrong(c cause, format string, args ...any) placement {
	return placement{why: fmt.Sprintf(format, args...), causes: [2]cause{c, c}}
}

// unsure is the placement of a lease whose place cannot be found.
func unsure(c cause, format string, args ...any) placement {
	x := wrong(c, format, args...)
	x.unsure = true
	return x
}

// place finds the route of a lease.
func (t *Table) place(l *Lease) placement {
	if r := l.adopted; r != nil {
		if i := t.ports[r.Index]; i != nil && i.customer {
			return t.routeOn(l, r.Via, i)
		}
		if have := t.installed[l.Prefix]; have.Via == r.Via && have.Index == r.Index {
			return placement{route: have}
		}
		return placement{}
	}
	if !l.Prefix.Addr().IsGlobalUnicast() || l.Prefix.Addr().Is4In6() || l.Prefix.Bits() < shortestPrefix {
		return wrong(causeOf(l.Link.Addr()), "this is no prefix that can be delegated")
	}
	if len(l.Levels) == 0 {
		if !l.Address.IsValid() {
			return unsure(causeOf(l.Link.Addr()), "the server has no relay data for it, and its client has no address (in Kea, set store-extended-info)")
		}
		i, x := t.only(t.linkPorts(l.Address), l.Address)
		if i == nil {
			return x
		}
		return t.routeOn(l, l.Address, i)
	}
	own := t.ownLevel(l.Levels)
	inner := clientLink(l.Levels[own+1:])
	i, x := t.byLevel(l.Levels[own], inner)
	if i == nil {
		if x.causes[1] = causeOf(l.Levels[own].Peer); inner.IsValid() { // an uplink with that address would make it an upstream relay's level
			x.why += "; if a relay is between this router and the DHCP server, set upstream_relays"
		}
		return x
	}
	if f, ok := t.further.Lookup(inner); inner.IsValid() && !i.isOn(inner) && (!ok || f.Interface != "" && t.named(f.Interface) != i) {
		return unsure(cause{name: i.Name}, "a relay behind %s names the link-address %v, which is neither on that interface nor in further_links for it", i.Name, inner)
	}
	return t.routeOn(l, l.Levels[own].Peer, i)
}

// ownLevel returns which level of relay data this router's relay, or its partner's, may have written. A customer can write any level
// inside that, and the customers of other routers can write what looks like this router's. So it is the outermost level, except for those
// of relays that this router sends to: these are configured, or have the address of an uplink as their peer.
func (t *Table) ownLevel(levels []Level) (own int) {
	for ; own < len(levels)-1 && len(t.byAddress[levels[own].Link]) == 0; own++ {
		if own >= t.config.Upstream && !t.isUplink(levels[own].Peer) {
			break
		}
	}
	return own
}

// isUplink reports whether the router has an address on an interface without customers. If Config.Interfaces matches all, any may be one.
func (t *Table) isUplink(a netip.Addr) bool {
	return len(t.own[a]) > 0 && (len(t.byAddress[a]) == 0 || slices.Contains(t.config.Interfaces, "*"))
}

// byLevel returns the interface that a message came in by, or nil and why. inner is the link-address of a relay behind this router's, if
// there is one. An Interface-Id may be a number from before a restart, so it counts only if the configuration says what it means.
func (t *Table) byLevel(level Level, inner netip.Addr) (*port, placement) {
	at, fit := level.Link, t.byAddress[level.Link]
	partners := len(fit) == 0
	if !at.IsGlobalUnicast() && inner.IsValid() { // the message came from a relay (RFC 8415 19.1.2)
		f, _ := t.further.Lookup(inner)
		if at, partners = level.Peer, false; len(t.linkPorts(at)) == 0 {
			if i := t.named(f.Interface); i != nil {
				return i, placement{}
			}
			return nil, unsure(cause{}, "its relay data does not say which interface leads to %v: name one that exists in further_links", inner)
		}
	}
	if len(fit) == 0 {
		fit = t.linkPorts(at)
	}
	name := t.config.IDs[string(level.ID)]
	if name == "" && t.config.IDsAreNames {
		name = string(level.ID)
	}
	switch i := t.named(name); {
	case i != nil && i.isOn(at):
		return i, placement{}
	case name != "" && i == nil && partners: // the other router of a pair may have other Interface-Ids
		return nil, unsure(cause{name: name}, "its Interface-Id means interface %q, which is not there", name)
	case name != "" && i == nil:
		return nil, wrong(cause{name: name}, "its Interface-Id means interface %q, which is not there", name)
	}
	i, x := t.only(fit, at)
	switch _, link := longest(t.links, t.lengths, at); {
	case name == "" && t.config.IDsAreNames && link != nil && link.shared: // also while only one of them is there
		return nil, unsure(causeOf(at), "it has no Interface-Id, and several interfaces use the link of %v", at)
	case name != "" && (!partners || t.config.IDsAreNames || i == nil || t.fixed[i.Name]):
		return nil, unsure(cause{name: name}, "its Interface-Id means interface %q, which is not on the link of %v", name, at)
	case i != nil && t.fixed[i.Name]:
		return nil, unsure(causeOf(at), "its Interface-Id (%x) is not in interface_ids.fixed", level.ID)
	}
	return i, x
}

// linkPorts returns the customers' interfaces that are on the link of an address.
func (t *Table) linkPorts(a netip.Addr) ports {
	_, on := longest(t.onLink, t.onLengths, a)
	return on
}

func (p *port) isOn(a netip.Addr) bool {
	return slices.ContainsFunc(p.Addresses, func(link netip.Prefix) bool { return link.Contains(a) })
}

// only returns the one interface that is on the link of an address, or nil and why.
func (t *Table) only(on ports, a netip.Addr) (*port, placement) {
	const advice = "on the link of %v, and no Interface-Id says which is meant (see interface_ids)"
	if len(on) > 2 {
		return nil, unsure(causeOf(a), "several interfaces are "+advice, a)
	}
	switch indexes := slices.Sorted(maps.Keys(on)); len(indexes) {
	case 1:
		return t.ports[indexes[0]], placement{}
	case 2:
		return nil, unsure(causeOf(a), "%s and %s are both "+advice, t.ports[indexes[0]].Name, t.ports[indexes[1]].Name, a)
	}
	return nil, unsure(causeOf(a), "no interface is on the link of %v", a)
}

// routeOn returns the route of a lease to a next hop, unless that would send its packets to somebody else.
func (t *Table) routeOn(l *Lease, via netip.Addr, i *port) placement {
	c := cause{name: i.Name}
	switch {
	case !via.IsLinkLocalUnicast() && !via.IsGlobalUnicast():
		return wrong(c, "its peer-address %v is no next hop", via)
	case !i.Up:
		return wrong(c, "its interface %s is down", i.Name)
	// A point-to-point interface has no neighbour discovery: whoever is at the other end gets the packets.
	case i.Session && len(i.Peers) == 0:
		return wrong(c, "the kernel has no link-local peer address for %s, so the session may be another customer's", i.Name)
	case len(i.Peers) > 0 && !slices.Contains(i.Peers, via):
		return wrong(c, "the peer of %s is %v, not %v", i.Name, i.Peers[0], via)
	case i.Session && t.sharedPeers[via] && l.adopted == nil && l.heard.Add(sessionSlack).Before(i.PeerSince):
		return wrong(c, "the session of %s is newer than the lease, and several sessions have the peer %v", i.Name, via)
	}
	for link := range overlapping(&t.linkTree, l.Prefix) {
		if _, own := t.ownLinks[link][i.Index]; !own {
			return wrong(c, "it overlaps %v, the link of another interface", link)
		}
	}
	if n := slices.IndexFunc(t.servers, l.Prefix.Contains); n >= 0 {
		return wrong(c, "it contains the address of the server %v", t.servers[n])
	}
	return placement{route: Route{Prefix: l.Prefix, Via: via, Index: i.Index, Metric: t.config.Metric}, causes: [2]cause{c, c}}
}

// hasMoved reports whether a lease shows that the route of the lease before it is wrong. Relay data from behind the router's relay that
// cannot be placed shows nothing: anybody can send it, also with another customer's DUID.
func (t *Table) hasMoved(old, l *Lease) bool {
	switch {
	case old.adopted == nil && !bytes.Equal(old.DUID, l.DUID):
		return true
	case len(l.Levels) == 0 && old.adopted != nil:
		return l.Address.IsValid() && l.Address != old.adopted.Via
	case len(l.Levels) == 0:
		return l.Address != old.Address
	}
	own := t.ownLevel(l.Levels)
	now := l.Levels[own]
	switch {
	case clientLink(l.Levels[own+1:]).IsValid() && t.place(l).unsure:
		return false
	case old.adopted != nil:
		return now.Peer != old.adopted.Via
	case len(old.Levels) == 0:
		return true
	}
	was := old.Levels[t.ownLevel(old.Levels)]
	return now.Peer != was.Peer || causeOf(now.Link) != causeOf(was.Link) || now.Link == was.Link && t.hasIDs() && !bytes.Equal(now.ID, was.ID)
}

func (t *Table) hasIDs() bool { return t.config.IDsAreNames || len(t.config.IDs) > 0 }
