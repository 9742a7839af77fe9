package table

import (
	"cmp"
	"net/netip"
	"path"
	"slices"
)

// link is a link that the router asks for. It stays while it has leases, also when its interface is down (RFC 8987 S-2).
type link struct {
	address  netip.Addr   // to ask by
	further  *FurtherLink // nil: it is not configured
	present  bool         // an interface has it
	answered uint32       // the last round in which a server has reported all its clients
	asked    uint32       // the last round that has asked for it
	listed   bool         // by BeginRound
}

// linkOf is the link of an interface's address. A server may divide a larger prefix into several links.
func linkOf(address netip.Prefix) netip.Prefix {
	return netip.PrefixFrom(address.Addr(), max(address.Bits(), 64))
}

// addLink returns the link with the prefix, which it makes if it is new. It is asked for by the prefix's address.
func (t *Table) addLink(p netip.Prefix) *link {
	l := t.links[p.Masked()]
	if l == nil {
		l = &link{address: p.Addr()}
		t.links[p.Masked()], t.lengths = l, withLength(t.lengths, p.Bits())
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

// longest returns the longest key of m that contains a, and its value. lengths are those of the keys.
func longest[V any](m map[netip.Prefix]V, lengths []int, a netip.Addr) (p netip.Prefix, v V) {
	for _, bits := range lengths {
		p := netip.PrefixFrom(a, bits).Masked()
		if v, ok := m[p]; ok {
			return p, v
		}
	}
	return p, v
}

// SetInterfaces replaces what the table knows of the router's interfaces, and reports whether anything differs.
func (t *Table) SetInterfaces(all []Interface) (changed bool) {
	all = slices.DeleteFunc(slices.Clone(all), func(i Interface) bool {
		return !slices.ContainsFunc(t.config.Interfaces, func(pattern string) bool {
			ok, _ := path.Match(pattern, i.Name) // a wrong pattern matches nothing
			return ok
		})
	})
	t.keepAddresses(all)
	changed = !slices.EqualFunc(all, t.interfaces, func(a, b Interface) bool {
		return a.Index == b.Index && a.Name == b.Name && a.Up == b.Up && slices.Equal(a.Addresses, b.Addresses)
	})
	t.interfaces, t.onLengths = all, nil
	t.byAddress, t.byName, t.byIndex = map[netip.Addr][]*Interface{}, map[string]*Interface{}, map[int]*Interface{}
	t.onLink = map[netip.Prefix][]*Interface{}
	for _, l := range t.links {
		l.present = false
	}
	for n := range all {
		i := &all[n]
		t.byName[i.Name], t.byIndex[i.Index] = i, i
		for _, a := range i.Addresses {
			t.byAddress[a.Addr()] = append(t.byAddress[a.Addr()], i)
			if on := t.onLink[a.Masked()]; len(on) == 0 || on[len(on)-1] != i {
				t.onLink[a.Masked()], t.onLengths = append(on, i), withLength(t.onLengths, a.Bits())
			}
			l := t.addLink(linkOf(a))
			l.address, l.present = a.Addr(), true
		}
	}
	if changed {
		t.reconsider()
	}
	return changed
}

// keepAddresses lets an interface that has lost all its addresses keep them, unless they have moved to another. The kernel removes them
// when the interface goes down. If several interfaces share an address, its customers would else be placed on one that is still up.
func (t *Table) keepAddresses(all []Interface) {
	gained := map[netip.Prefix]bool{} // by link that an interface has now: whether one has it newly
	for _, i := range all {
		for _, a := range i.Addresses {
			old := t.byName[i.Name]
			gained[a.Masked()] = gained[a.Masked()] || old == nil || !slices.Contains(old.Addresses, a)
		}
	}
	wentDown := map[string]bool{}
	for n, i := range all {
		if old := t.byName[i.Name]; old != nil && len(i.Addresses) == 0 {
			wentDown[i.Name] = !i.Up || t.wentDown[i.Name]
			all[n].Addresses = slices.DeleteFunc(slices.Clone(old.Addresses), func(a netip.Prefix) bool {
				newly, elsewhere := gained[a.Masked()]
				return newly || elsewhere && !wentDown[i.Name]
			})
		}
	}
	t.wentDown = wentDown
}

// HasNewLinks reports whether there is a link that no round has asked for.
func (t *Table) HasNewLinks() bool {
	for _, l := range t.links {
		if !l.listed {
			return true
		}
	}
	return false
}

// InterfaceName is the name of the interface with the index; empty if the table does not have it.
func (t *Table) InterfaceName(index int) string {
	if i := t.byIndex[index]; i != nil {
		return i.Name
	}
	return ""
}
