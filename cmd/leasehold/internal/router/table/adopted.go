package table

import (
	"maps"
	"net/netip"
	"slices"
)

// An adopted route has no relay data, only the index of its interface. An interface that is made anew gets another index, and another link
// may get the former one. So the table remembers by what else it can know that interface.

// foundRoutes is what an interface had at the start.
type foundRoutes struct{ addresses, prefixes []netip.Prefix }

// portKey is the name or the index of an interface.
type portKey struct {
	name  string
	index int
}

// listKeys returns by what an interface can be known again, together with its addresses. These alone are not enough: they may be on a wrong
// port by mistake. On a shared link, or with Interface-Ids, only the name says whose port it is.
func (t *Table) listKeys(p *port) []portKey {
	isOwnLink := func(a netip.Prefix) bool { return len(t.onLink[a.Masked()]) == 1 }
	if t.hasIDs() || !slices.ContainsFunc(p.Addresses, isOwnLink) {
		return []portKey{{name: p.Name}}
	}
	return []portKey{{name: p.Name}, {index: p.Index}}
}

// noteFoundRoutes remembers the kernel's routes at the start. It leaves out the interfaces that only their index identifies: those without
// an address, and sessions, whose name and address may pass to another customer.
func (t *Table) noteFoundRoutes() {
	t.foundBy, t.foundOn = map[portKey]foundRoutes{}, sets[int, netip.Prefix]{}
	for index, prefixes := range t.routesOn {
		p := t.ports[index]
		if p == nil || p.Session || len(p.Addresses) == 0 {
			continue
		}
		t.foundOn[index] = maps.Clone(prefixes)
		found := foundRoutes{p.Addresses, slices.Collect(maps.Keys(prefixes))}
		for _, key := range t.listKeys(p) {
			t.foundBy[key] = found
		}
	}
}

// moveAdoptedRoutes gives an interface that was made anew the adopted routes of the one that it replaces.
func (t *Table) moveAdoptedRoutes(to *port) {
	if to.Session {
		return
	}
	isMissing := func(a netip.Prefix) bool { return !slices.Contains(to.Addresses, a) }
	for _, key := range t.listKeys(to) {
		found := t.foundBy[key]
		if slices.ContainsFunc(found.addresses, isMissing) { // a route may belong to the link of any address
			continue
		}
		for _, p := range found.prefixes {
			if l := t.leases[p]; l != nil && l.adopted != nil && t.ports[l.adopted.Index] == nil {
				t.setAdoptedIndex(l, to.Index)
				t.foundOn.update(to.Index, p, true)
			}
		}
	}
}

// detachAdoptedRoutes takes the index of a removed interface from its adopted routes.
func (t *Table) detachAdoptedRoutes(from *port) {
	for p := range t.foundOn[from.Index] {
		if l := t.leases[p]; l != nil && l.adopted != nil && l.adopted.Index == from.Index {
			t.setAdoptedIndex(l, 0)
		}
	}
	delete(t.foundOn, from.Index)
}

func (t *Table) setAdoptedIndex(l *Lease, index int) {
	moved, r := *l, *l.adopted
	r.Index, moved.adopted = index, &r
	t.leases[l.Prefix], t.dirty[l.Prefix] = &moved, struct{}{}
}
