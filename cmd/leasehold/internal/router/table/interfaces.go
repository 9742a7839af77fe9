package table

import (
	"net/netip"
	"path"
	"slices"
)

// A router may have thousands of interfaces that come and go. So a change of one costs only the prefixes that are routed to it, or wait for it.

// port is an interface as placing sees it. Its Addresses include those of its virtual routers, and those in lost.
type port struct {
	Interface
	customer bool           // it matches Config.Interfaces
	lost     []netip.Prefix // see keepAddresses
	wentDown bool           // it has had no address since it was down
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

// setInterface stores what the kernel has reported; nil if the interface is gone.
func (t *Table) setInterface(index int, i *Interface) {
	old := t.reported[index]
	if old != nil {
		t.virtual.change(old.Parent, index, false)
		if t.byName[old.Name] == index {
			delete(t.byName, old.Name)
		}
	}
	if delete(t.reported, index); i != nil {
		if t.reported[index], t.byName[i.Name] = i, index; i.Parent != 0 {
			t.virtual.change(i.Parent, index, true)
		}
	}
	t.refresh(index)
	for child := range t.virtual[index] {
		t.refresh(child)
	}
	for _, x := range []*Interface{old, i} {
		if x != nil && x.Parent != 0 {
			t.refresh(x.Parent)
			t.wake(cause{name: x.Name})
		}
	}
}

func (t *Table) matches(name string) bool {
	return slices.ContainsFunc(t.config.Interfaces, func(pattern string) bool {
		ok, _ := path.Match(pattern, name) // a wrong pattern matches nothing
		return ok
	})
}

// parentOf returns the index of the interface that i counts as: a virtual router's interface is there only while this router is the master.
func (t *Table) parentOf(i *Interface) int {
	if parent := t.reported[i.Parent]; parent != nil && t.matches(parent.Name) {
		return parent.Index
	}
	return i.Index
}

// named returns the customers' interface with a name, or nil.
func (t *Table) named(name string) *port {
	if i := t.reported[t.byName[name]]; i != nil {
		if p := t.ports[t.parentOf(i)]; p != nil && p.customer {
			return p
		}
	}
	return nil
}

// refresh makes the port of an interface anew, and lets the next Plan look at what depends on it.
func (t *Table) refresh(index int) {
	old, p := t.ports[index], (*port)(nil)
	if i := t.reported[index]; i != nil && t.parentOf(i) == index {
		p = &port{Interface: *i, customer: t.matches(i.Name)}
		for child := range t.virtual[index] {
			if p.customer {
				p.Addresses = slices.Concat(p.Addresses, t.reported[child].Addresses)
			}
		}
		t.keepAddresses(p, old)
	}
	if old != nil && p != nil && old.Name == p.Name && old.Up == p.Up && slices.Equal(old.Addresses, p.Addresses) &&
		slices.Equal(old.lost, p.lost) && slices.Equal(old.Peers, p.Peers) {
		return
	}
	t.index(old, false)
	t.index(p, true)
	if i := t.reported[index]; i == nil || !i.Up {
		t.forgetRoutes(index)
	}
	if p != nil && p.customer {
		t.takeAddresses(p, old)
	}
}

// keepAddresses lets an interface keep the addresses that it has lost while it is down, or has no other. The kernel removes them when the
// interface goes down. If several interfaces share an address, its customers would else be placed on one that is still up.
func (t *Table) keepAddresses(p, old *port) {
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

// takeAddresses takes the links that an interface has newly from the interfaces that have lost them: the address has moved.
func (t *Table) takeAddresses(p, old *port) {
	for _, a := range p.Addresses {
		if old != nil && slices.Contains(old.Addresses, a) {
			continue
		}
		for index := range t.lostOn[a.Masked()] {
			other := *t.ports[index]
			t.index(&other, false)
			moved := func(b netip.Prefix) bool { return b.Masked() == a.Masked() }
			other.Addresses, other.lost = slices.DeleteFunc(slices.Clone(other.Addresses), moved), slices.DeleteFunc(slices.Clone(other.lost), moved)
			t.index(&other, true)
		}
	}
}

// index adds a port to the table's maps, or removes it.
func (t *Table) index(p *port, add bool) {
	if p == nil {
		return
	}
	if delete(t.ports, p.Index); add {
		t.ports[p.Index] = p
	}
	for _, a := range p.Addresses {
		if slices.Contains(p.lost, a) {
			t.lostOn.change(a.Masked(), p.Index, add)
		} else {
			t.indexOwn(a, p.Index, add)
		}
		if t.wake(causeOf(a.Addr())); p.customer {
			t.indexCustomers(a, p.Index, add)
		}
	}
	for _, peer := range p.Peers {
		if t.byPeer.change(peer, p.Index, add); add && len(t.byPeer[peer]) == 2 {
			t.sharedPeers[peer] = true
			t.reconsiderOn(t.byPeer[peer])
		}
	}
	t.reconsiderOn(ports{p.Index: {}})
	t.wake(cause{name: p.Name})
	for child := range t.virtual[p.Index] {
		t.wake(cause{name: t.reported[child].Name})
	}
	t.wake(cause{})
	for prefix := range t.refused {
		t.dirty[prefix] = struct{}{}
	}
}

// indexOwn keeps the addresses and links of all interfaces, also of the uplinks.
func (t *Table) indexOwn(a netip.Prefix, index int, add bool) {
	link, had := a.Masked(), len(t.ownLinks[a.Masked()]) > 0
	t.own.change(a.Addr(), index, add)
	t.ownLinks.change(link, index, add)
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

// indexCustomers keeps the addresses and links of the customers' interfaces.
func (t *Table) indexCustomers(a netip.Prefix, index int, add bool) {
	t.byAddress.change(a.Addr(), index, add)
	if t.onLink.change(a.Masked(), index, add); len(t.onLink[a.Masked()]) == 2 {
		t.reconsiderOn(t.onLink[a.Masked()])
	}
	t.onLengths = withLength(t.onLengths, a.Bits())
	if l := t.addLink(linkOf(a)); add {
		l.address, l.shared = a.Addr(), l.shared || len(t.onLink[a.Masked()]) > 1
		l.interfaces++
	} else {
		l.interfaces--
	}
	if a.Bits() < causeBits {
		for c := range t.waiting {
			if c.link.IsValid() && a.Overlaps(c.link) {
				t.wake(c)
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
