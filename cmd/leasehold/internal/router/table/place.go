package table

import (
	"bytes"
	"fmt"
	"maps"
	"net/netip"
	"slices"
)

const (
	// shortestPrefix is the minimum length of a delegated prefix, in bits. It keeps a wrong lease from taking over the default route.
	shortestPrefix = 16
	dependencyBits = 64
)

// placement is the result of finding ("placing") the route for a lease. It has the route, or the reason why there is no route.
type placement struct {
	route        Route
	why          string
	cause        Cause
	unsure       bool          // the interface or next hop cannot be found, but nothing shows that the customer has moved
	last         Route         // the previous route, set only if unsure is true; it is remembered while its interface is down
	dependencies [2]dependency // when one of these dependencies changes, the lease is placed again
}

// dependency names the interfaces whose change can alter a placement: either one interface by name, or all interfaces on a link. The zero value
// means any interface.
type dependency struct {
	name string
	link netip.Prefix
}

func linkDependency(a netip.Addr) dependency {
	return dependency{link: netip.PrefixFrom(a, dependencyBits).Masked()}
}

// noRoute returns the placement of a lease that must have no route.
func noRoute(c dependency, cause Cause, format string, args ...any) placement {
	return placement{cause: cause, why: fmt.Sprintf(format, args...), dependencies: [2]dependency{c, c}}
}

// unknownPlace returns the placement of a lease whose interface or next hop cannot be found.
func unknownPlace(c dependency, cause Cause, format string, args ...any) placement {
	x := noRoute(c, cause, format, args...)
	x.unsure = true
	return x
}

// place finds the route of a lease.
func (t *Table) place(l *Lease) placement {
	if l.IsAddress && !t.needsHostRoute(l.Prefix.Addr(), l.Levels) {
		return placement{}
	}
	if r := l.adopted; r != nil {
		if i := t.ports[r.Index]; i != nil && i.customer && t.mayReturnTo(l.Prefix, i) {
			return t.routeOn(l, r.Via, i)
		}
		if have := t.installed[l.Prefix]; sameNextHop(have, *r) {
			return placement{route: have}
		}
		return placement{}
	}
	if !l.Prefix.Addr().IsGlobalUnicast() || l.Prefix.Addr().Is4In6() || l.Prefix.Bits() < shortestPrefix {
		return noRoute(linkDependency(l.Link.Addr()), WrongLease, "this is no prefix that can be delegated")
	}
	if t.isReassigned(l) {
		return noRoute(linkDependency(l.Link.Addr()), Reassigned, "the DHCP server has given it to another client, and the cluster does not have that lease")
	}
	var x placement
	levels := t.ownLevels(l)
	if i := t.findSession(l, levels); i != nil {
		x = t.routeOn(l, i.Peers[0], i)
	} else if x = t.placeByRelayData(l, levels); x.route != (Route{}) {
		if i = t.ports[x.route.Index]; i.Session && !t.isProven(l, levels, i) {
			x = noRoute(dependency{name: i.Name}, NoProof, "its relay data fits %s, but may be from an earlier session", i.Name)
		}
	}
	// The subscriber's next session may get any interface. So place the lease again when any interface on the link of the subscriber's address changes.
	if t.config.SubscriberAddresses && len(levels) == 1 {
		x.dependencies = [2]dependency{linkDependency(levels[0].Link), x.dependencies[0]}
	}
	return x
}

// mayReturnTo reports whether a former route of the prefix p may be used again on the interface i. For a session, this is allowed only while the route is
// still installed there. A session that has lost the route may belong to the next customer by now.
func (t *Table) mayReturnTo(p netip.Prefix, i *port) bool {
	return !i.Session || t.installed[p].Index == i.Index
}

// placeByRelayData finds the route of a lease from its relay data, or from its client's address if there is no relay data. The parameter levels is the
// result of ownLevels.
func (t *Table) placeByRelayData(l *Lease, levels []Level) placement {
	if len(levels) == 0 {
		if !l.Address.IsValid() {
			return unknownPlace(linkDependency(l.Link.Addr()), NoRelayData, "the server has no relay data for it, and its client has no address (in Kea, set store-extended-info)")
		}
		i, x := t.singlePort(t.linkPorts(l.Address), l.Address)
		if i == nil {
			return x
		}
		return t.routeOn(l, l.Address, i)
	}
	inner := clientLink(levels[1:])
	i, x := t.ingressPort(levels[0], inner)
	if i == nil {
		// The placement also depends on the peer-address. If one of this router's uplinks gets that address, ownLevel will conclude that an upstream relay
		// wrote this level.
		if x.dependencies[1] = linkDependency(levels[0].Peer); inner.IsValid() {
			x.why += "; if a relay is between this router and the DHCP server, set upstream_relays"
			if x.cause == NoAddress {
				x.cause = UpstreamRelay
			}
		}
		return x
	}
	if !t.mayRelayFor(i, inner) {
		return unknownPlace(dependency{name: i.Name}, FurtherRelay, "a relay behind %s names the link-address %v, which is neither on that interface nor in further_links for it", i.Name, inner)
	}
	return t.routeOn(l, levels[0].Peer, i)
}

// mayRelayFor reports whether a further relay behind the interface i is allowed to use the link-address "link". If no further relay has written a link-address,
// "link" is zero and the result is true.
func (t *Table) mayRelayFor(i *port, link netip.Addr) bool {
	if !link.IsValid() || i.isOn(link) {
		return true
	}
	f, ok := t.further.Lookup(link)
	return ok && (f.Interface == "" || t.customerPort(f.Interface) == i)
}

// ownLevel returns the index of the relay data level that this router's relay, or its partner's relay, may have written. Inner levels cannot be
// trusted: a customer can forge them, and another router's customer can forge a level that looks like this router's. So ownLevel takes the
// outermost level that is not from an upstream relay. A level is from an upstream relay if its index is below Config.Upstream, or if its
// peer-address is the address of an uplink.
func (t *Table) ownLevel(levels []Level) (own int) {
	for ; own < len(levels)-1 && len(t.byAddress[levels[own].Link]) == 0; own++ {
		if own >= t.config.Upstream && !t.isUplink(levels[own].Peer) {
			break
		}
	}
	return own
}

// isUplink reports whether the address "a" is one of the router's own, on an interface without customers.
func (t *Table) isUplink(a netip.Addr) bool {
	return len(t.own[a]) > 0 && (len(t.byAddress[a]) == 0 || t.listsUplinks())
}

// listsUplinks reports whether an interface that matches Config.Interfaces may be an uplink.
func (t *Table) listsUplinks() bool { return slices.Contains(t.config.Interfaces, "*") }

// ingressPort returns the interface on which the client's message arrived. If that interface is unknown, it returns nil and a placement with the
// reason. inner is the link-address of a relay behind this router's relay, if there is one. An Interface-Id is used only if the configuration
// maps it to an interface, because it may be an outdated number from before a restart.
func (t *Table) ingressPort(level Level, inner netip.Addr) (*port, placement) {
	at, fit := level.Link, t.byAddress[level.Link]
	viaPartner := len(fit) == 0
	if !at.IsGlobalUnicast() && inner.IsValid() { // the message came from a relay (RFC 8415 19.1.2)
		f, _ := t.further.Lookup(inner)
		if at, viaPartner = level.Peer, false; len(t.linkPorts(at)) == 0 {
			if i := t.customerPort(f.Interface); i != nil {
				return i, placement{}
			}
			return nil, unknownPlace(dependency{}, FurtherRelay, "its relay data does not say which interface leads to %v: name one that exists in further_links", inner)
		}
	}
	if len(fit) == 0 {
		fit = t.linkPorts(at)
	}
	name := t.config.IDs[string(level.ID)]
	if name == "" && t.config.IDsAreNames {
		name = string(level.ID)
	}
	switch i := t.customerPort(name); {
	case i != nil && i.isOn(at):
		return i, placement{}
	case name != "" && i == nil && viaPartner: // the other router of a pair may have other Interface-Ids
		return nil, unknownPlace(dependency{name: name}, t.absent(name), "its Interface-Id means interface %q, which is not there", name)
	case name != "" && i == nil:
		return nil, noRoute(dependency{name: name}, t.absent(name), "its Interface-Id means interface %q, which is not there", name)
	}
	i, x := t.singlePort(fit, at)
	switch _, link := longestMatch(t.links, t.lengths, at); {
	case name == "" && t.needsID(at):
		return nil, noRoute(linkDependency(at), UnclearInterface, "several interfaces use the address %v, and no Interface-Id says which is meant (see interface_ids)", at)
	case name == "" && t.config.IDsAreNames && link != nil && link.shared: // also while only one of them is there
		return nil, unknownPlace(linkDependency(at), UnclearInterface, "it has no Interface-Id, and several interfaces use the link of %v", at)
	case name == "" && viaPartner && link != nil && link.departed[at]:
		return nil, unknownPlace(linkDependency(at), NoAddress, "its interface no longer has the address %v, and several interfaces have used that link", at)
	case name != "" && (!viaPartner || t.config.IDsAreNames || i == nil || t.fixed[i.Name]):
		cause := UnclearInterface
		if named := t.customerPort(name); named.Session { // the next customer has the name, and is on another link or has no IPv6
			cause = SessionOver
		}
		return nil, unknownPlace(dependency{name: name}, cause, "its Interface-Id means interface %q, which is not on the link of %v", name, at)
	case i != nil && t.fixed[i.Name]:
		return nil, unknownPlace(linkDependency(at), UnclearInterface, "its Interface-Id (%x) is not in interface_ids.fixed", level.ID)
	}
	return i, x
}

// absent returns the cause for a lease whose Interface-Id names no customer interface.
func (t *Table) absent(name string) Cause {
	if t.byName[name] != 0 {
		return NotListed
	}
	return NoInterface
}

// linkPorts returns the customers' interfaces that are on the link of an address.
func (t *Table) linkPorts(a netip.Addr) ports {
	_, on := longestMatch(t.onLink, t.onLengths, a)
	return on
}

func (p *port) isOn(a netip.Addr) bool {
	return slices.ContainsFunc(p.Addresses, func(link netip.Prefix) bool { return link.Contains(a) })
}

// singlePort chooses the interface for the address a. The argument on is the set of interfaces on a's link. If the set has exactly one
// interface, singlePort returns it. Otherwise it returns nil and a placement with the reason.
func (t *Table) singlePort(on ports, a netip.Addr) (*port, placement) {
	const advice = "on the link of %v, and no Interface-Id says which is meant (see interface_ids)"
	if len(on) > 2 {
		return nil, unknownPlace(linkDependency(a), UnclearInterface, "several interfaces are "+advice, a)
	}
	switch indexes := slices.Sorted(maps.Keys(on)); len(indexes) {
	case 1:
		return t.ports[indexes[0]], placement{}
	case 2:
		return nil, unknownPlace(linkDependency(a), UnclearInterface, "%s and %s are both "+advice, t.ports[indexes[0]].Name, t.ports[indexes[1]].Name, a)
	}
	return nil, unknownPlace(linkDependency(a), NoAddress, "no interface is on the link of %v", a)
}

// routeOn returns a placement that routes the lease's prefix to the next hop via, on interface i. If that route is unusable, or could send
// packets to the wrong receiver, the placement has only the reason.
func (t *Table) routeOn(l *Lease, via netip.Addr, i *port) placement {
	c := dependency{name: i.Name}
	isDirect := via == l.Prefix.Addr() && l.Prefix.IsSingleIP()
	switch {
	case !via.IsLinkLocalUnicast() && !via.IsGlobalUnicast():
		return noRoute(c, WrongLease, "its peer-address %v is no next hop", via)
	case l.IsAddress && len(t.own[l.Prefix.Addr()]) > 0:
		return noRoute(c, WrongLease, "it is an address of this router")
	case !i.Up:
		return noRoute(c, InterfaceDown, "its interface %s is down", i.Name)
	// A point-to-point interface has no neighbour discovery: whoever is at the other end gets the packets.
	case i.Session && len(i.Peers) == 0:
		return noRoute(c, NoPeer, "the kernel has no link-local peer address for %s, so the session may be another customer's", i.Name)
	case len(i.Peers) > 0 && !slices.Contains(i.Peers, via) && !isDirect:
		return noRoute(c, SessionOver, "the peer of %s is %v, not %v", i.Name, i.Peers[0], via)
	}
	for link := range overlapping(&t.linkTree, l.Prefix) {
		isItsLink := l.IsAddress && link.Overlaps(l.Link) // sessions may borrow their address from another interface
		if _, own := t.ownLinks[link][i.Index]; !own && !isItsLink {
			return noRoute(c, WrongLease, "it overlaps %v, the link of another interface", link)
		}
	}
	if n := slices.IndexFunc(t.servers, l.Prefix.Contains); n >= 0 {
		return noRoute(c, WrongLease, "it contains the address of the server %v", t.servers[n])
	}
	// The next hop of a host route is the address itself, unless the client is behind a further relay. address.go gives the reason.
	if levels := t.ownLevels(l); l.IsAddress && len(levels) > 0 && !clientLink(levels[1:]).IsValid() {
		via = l.Prefix.Addr()
	}
	return placement{route: Route{Prefix: l.Prefix, Via: via, Index: i.Index, Metric: t.config.Metric}, dependencies: [2]dependency{c, c}}
}

// hasMoved reports whether the new lease l proves that the route of the old lease is wrong. If l came through a further relay and its interface
// cannot be found, l proves nothing. Anybody can send such relay data, even with another customer's DUID.
func (t *Table) hasMoved(old, l *Lease) bool {
	levels := t.ownLevels(l)
	switch {
	case old.adopted == nil && !bytes.Equal(old.DUID, l.DUID):
		return true
	case len(levels) == 0 && old.adopted != nil:
		return l.Address.IsValid() && l.Address != old.adopted.Via
	case len(levels) == 0:
		return l.Address != old.Address
	case clientLink(levels[1:]).IsValid() && t.place(l).unsure:
		return false
	case old.adopted != nil:
		return levels[0].Peer != old.adopted.Via
	case len(t.ownLevels(old)) == 0:
		return true
	}
	now, was := levels[0], t.ownLevels(old)[0]
	otherLink := old.unchecked == nil && linkDependency(now.Link) != linkDependency(was.Link) // the kernel may have had that move already
	otherInterfaceID := now.Link == was.Link && t.hasIDs() && !bytes.Equal(now.ID, was.ID)
	return now.Peer != was.Peer || otherLink || otherInterfaceID
}

func (t *Table) hasIDs() bool { return t.config.IDsAreNames || len(t.config.IDs) > 0 }
