package table

import (
	"net/netip"
	"path"
	"slices"
	"strings"
)

// A router may have thousands of interfaces that come and go. So when one changes, only the prefixes that are routed to it, or wait for it,
// are planned again.

// port is a network interface, with the data that is needed to find the routes of leases. Its field Addresses also includes the addresses of its
// virtual routers (VRRP), and the addresses in the field lost.
type port struct {
	Interface
	customer bool           // customers may be behind this interface: its name matches Config.Interfaces
	lost     []netip.Prefix // addresses that the kernel has removed, but that keepLostAddresses still assigns to this port
	wentDown bool           // the interface is down, or has got no address since it was down
}

// ports is a set of indexes of interfaces.
type ports = map[int]struct{}

// Update applies what has changed in the kernel.
func (t *Table) Update(u Update) {
	if u.All {
		listed := ports{}
		for _, i := range u.Interfaces {
			listed[i.Index] = struct{}{}
		}
		for index := range t.reported {
			if _, ok := listed[index]; !ok {
				t.setInterface(index, nil)
			}
		}
	}
	for _, index := range u.Removed {
		t.setInterface(index, nil)
	}
	for _, index := range u.WentDown {
		t.forgetRoutes(index)
	}
	for _, i := range u.Interfaces {
		t.setInterface(i.Index, &i)
	}
	for _, r := range u.Deleted {
		if t.installed[r.Prefix] == r {
			t.setInstalled(r.Prefix, Route{})
			t.dirty[r.Prefix] = struct{}{}
		}
	}
}

// setInterface stores an interface that the kernel has reported. i is nil if the interface is gone.
func (t *Table) setInterface(index int, i *Interface) {
	old := t.reported[index]
	if old != nil {
		t.virtual.update(old.Parent, index, false)
		if t.byName[old.Name] == index {
			delete(t.byName, old.Name)
		}
	}
	if delete(t.reported, index); i != nil {
		if t.reported[index], t.byName[i.Name] = i, index; i.Parent != 0 {
			t.virtual.update(i.Parent, index, true)
		}
	}
	t.rebuildPort(index)
	for child := range t.virtual[index] {
		t.rebuildPort(child)
	}
	for _, x := range []*Interface{old, i} {
		if x != nil && x.Parent != 0 {
			t.rebuildPort(x.Parent)
			t.replanWaiting(dependency{name: x.Name})
		}
	}
}

// Matches reports whether one of the patterns matches the name of an interface. As in a shell, both [!x] and [^x] match any character except "x".
func Matches(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		ok, _ := path.Match(strings.ReplaceAll(pattern, "[!", "[^"), name) // a malformed pattern matches nothing
		return ok
	})
}

// effectiveIndex returns the interface index to use for i. That is normally i's own index. For a virtual router (VRRP) on a customer interface,
// it is the index of that parent, because the virtual interface exists only while this router is the master.
func (t *Table) effectiveIndex(i *Interface) int {
	if parent := t.reported[i.Parent]; parent != nil && Matches(t.config.Interfaces, parent.Name) {
		return parent.Index
	}
	return i.Index
}

// customerPort returns the customer interface with the name, or nil.
func (t *Table) customerPort(name string) *port {
	if i := t.reported[t.byName[name]]; i != nil {
		if p := t.ports[t.effectiveIndex(i)]; p != nil && p.customer {
			return p
		}
	}
	return nil
}

// rebuildPort rebuilds the port of an interface, and marks the prefixes that depend on it for the next Plan.
func (t *Table) rebuildPort(index int) {
	old, p := t.ports[index], (*port)(nil)
	if i := t.reported[index]; i != nil && t.effectiveIndex(i) == index {
		p = &port{Interface: *i, customer: Matches(t.config.Interfaces, i.Name)}
		for child := range t.virtual[index] {
			if p.customer {
				p.Addresses = slices.Concat(p.Addresses, t.reported[child].Addresses)
			}
		}
		t.keepLostAddresses(p, old)
	}
	if old != nil && p != nil && samePortState(old, p) {
		return
	}
	t.noteSession(old, p)
	if old != nil && old.customer && !old.Session { // a session's leases are told apart by its peer
		t.noteDeparture(old, p)
	}
	t.indexPort(old, false)
	t.indexPort(p, true)
	if i := t.reported[index]; i == nil || !i.Up {
		t.forgetRoutes(index)
	}
	if old != nil && t.reported[index] == nil {
		t.detachAdoptedRoutes(old)
	}
	if p != nil && p.customer {
		t.takeOverAddresses(p, old)
		t.moveAdoptedRoutes(p)
	}
}

// samePortState reports whether two versions of a port have the same name, state, addresses and peers.
func samePortState(a, b *port) bool {
	sameAddresses := slices.Equal(a.Addresses, b.Addresses) && slices.Equal(a.lost, b.lost)
	return a.Name == b.Name && a.Up == b.Up && sameAddresses && slices.Equal(a.Peers, b.Peers) && a.PeerSince.Equal(b.PeerSince)
}

// keepLostAddresses copies to p the addresses of old that the kernel has removed, if the interface is down or has no other address. The kernel
// removes all addresses when an interface goes down. If several interfaces share an address, the customers would otherwise be routed to another
// interface that is still up.
func (t *Table) keepLostAddresses(p, old *port) {
	if old == nil || !p.customer || p.Up && len(p.Addresses) > 0 {
		return
	}
	p.wentDown = !p.Up || old.wentDown
	for _, a := range old.Addresses {
		if !slices.Contains(p.Addresses, a) && (p.wentDown || len(t.onLink[a.Masked()]) == 1) {
			p.lost = append(p.lost, a)
		}
	}
	p.Addresses = slices.Concat(p.Addresses, p.lost)
}

// takeOverAddresses handles addresses that have moved from another interface to p. If p has a new address on a link, the other ports drop their
// lost addresses on that link. If further interfaces have that link, it is shared, and a new address shows no move.
func (t *Table) takeOverAddresses(p, old *port) {
	for _, a := range p.Addresses {
		isShared := len(t.onLink[a.Masked()])-len(t.lostOn[a.Masked()]) > 1
		if isShared || old != nil && slices.Contains(old.Addresses, a) {
			continue
		}
		for index := range t.lostOn[a.Masked()] {
			other := *t.ports[index]
			t.indexPort(&other, false)
			moved := func(b netip.Prefix) bool { return b.Masked() == a.Masked() }
			other.Addresses, other.lost = slices.DeleteFunc(slices.Clone(other.Addresses), moved), slices.DeleteFunc(slices.Clone(other.lost), moved)
			t.indexPort(&other, true)
		}
	}
}

// indexPort adds a port to the table's maps, or removes it.
func (t *Table) indexPort(p *port, add bool) {
	if p == nil {
		return
	}
	if delete(t.ports, p.Index); add {
		t.ports[p.Index] = p
	}
	for _, a := range p.Addresses {
		if slices.Contains(p.lost, a) {
			t.lostOn.update(a.Masked(), p.Index, add)
		} else {
			t.indexOwnAddress(a, p.Index, add)
		}
		if t.replanWaiting(linkDependency(a.Addr())); p.customer {
			t.indexCustomerAddress(a, p.Index, add)
		}
	}
	for _, peer := range p.Peers {
		t.byPeer.update(peer, p.Index, add)
	}
	t.replanRoutesOn(ports{p.Index: {}})
	t.replanWaiting(dependency{name: p.Name})
	for child := range t.virtual[p.Index] {
		t.replanWaiting(dependency{name: t.reported[child].Name})
	}
	t.replanWaiting(dependency{})
	for prefix := range t.refused {
		t.dirty[prefix] = struct{}{}
	}
}

// indexOwnAddress adds an interface's address to the lookup tables that cover all interfaces, including the uplinks. If add is false, it removes the address.
func (t *Table) indexOwnAddress(a netip.Prefix, index int, add bool) {
	link, had := a.Masked(), len(t.ownLinks[a.Masked()]) > 0
	t.own.update(a.Addr(), index, add)
	t.ownLinks.update(link, index, add)
	if had == (len(t.ownLinks[link]) > 0) {
		return
	}
	if t.linkTree.Delete(link); add {
		t.linkTree.Insert(link)
	}
	for p := range overlapping(&t.leaseTree, link) {
		t.dirty[p] = struct{}{}
	}
}

// indexCustomerAddress adds an interface's address to the lookup tables that cover only the customer interfaces. If add is false, it removes the address.
func (t *Table) indexCustomerAddress(a netip.Prefix, index int, add bool) {
	if t.byAddress.update(a.Addr(), index, add); len(t.byAddress[a.Addr()]) > 1 {
		t.sharedAddresses[a.Addr()] = true
	}
	if t.onLink.update(a.Masked(), index, add); len(t.onLink[a.Masked()]) == 2 {
		t.replanRoutesOn(t.onLink[a.Masked()])
	}
	t.onLengths = withLength(t.onLengths, a.Bits())
	if l := t.addLink(t.linkOf(a)); add {
		if !l.shared && len(t.onLink[a.Masked()]) > 1 {
			// The link has just become shared, so its leased addresses need host routes. Query the link again to get these addresses.
			l.shared, t.newLinks = true, append(t.newLinks, t.linkOf(a).Masked())
		}
		delete(l.departed, a.Addr())
		l.address = a.Addr()
		l.interfaces++
	} else {
		l.interfaces--
	}
	if a.Bits() < dependencyBits {
		for c := range t.waiting {
			if c.link.IsValid() && a.Overlaps(c.link) {
				t.replanWaiting(c)
			}
		}
	}
}

// InterfaceName is the name of the interface with the index; empty if the table does not have it.
func (t *Table) InterfaceName(index int) string {
	if i := t.reported[index]; i != nil {
		return i.Name
	}
	return ""
}
