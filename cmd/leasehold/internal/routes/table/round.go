package table

import (
	"cmp"
	"net/netip"
	"slices"
)

// A round asks for each link once. Leases that its answers do not have are removed only at its end, so that the route of a customer who has
// moved to another link changes in one step.

// BeginRound returns the links to ask for, each with the address to ask by. Those that a broken round has left out come first.
func (t *Table) BeginRound() []netip.Prefix {
	t.round++
	clear(t.unread)
	used := map[netip.Prefix]bool{}
	for _, l := range t.leases {
		used[l.Link] = true
	}
	var out []netip.Prefix
	for p, l := range t.links {
		if l.listed = true; l.present || l.further != nil || used[p] {
			out = append(out, netip.PrefixFrom(l.address, p.Bits()))
		} else {
			delete(t.links, p)
		}
	}
	slices.SortFunc(out, func(a, b netip.Prefix) int {
		return cmp.Or(cmp.Compare(t.links[a.Masked()].asked, t.links[b.Masked()].asked), a.Addr().Compare(b.Addr()))
	})
	return out
}

// Asking notes that this round has come to a link.
func (t *Table) Asking(link netip.Prefix) { t.links[link.Masked()].asked = t.round }

// Answered notes that Apply has had all clients of a link of this round. It is not called for a link that the server does not know.
func (t *Table) Answered(link netip.Prefix) { t.links[link.Masked()].answered = t.round }

// EndRound removes the leases that the complete answers of this round did not have. complete says that a link was answered, and no query has failed.
func (t *Table) EndRound(complete bool) {
	for _, p := range t.Missing(complete) {
		t.remove(p)
	}
}

// Missing returns the prefixes that EndRound would remove.
func (t *Table) Missing(complete bool) (missing []netip.Prefix) {
	if t.unread[""] {
		return nil
	}
	answered := func(p netip.Prefix) bool { return t.links[p] != nil && t.links[p].answered == t.round }
	// An adopted route may belong to any link of its interface, or to one behind it.
	open := map[string]bool{} // interfaces with a further link that has no answer; "": any
	for _, f := range t.config.Further {
		open[f.Interface] = open[f.Interface] || !answered(f.Prefix.Masked())
	}
	complete = complete && len(t.unread) == 0 && !open[""]
	for p, l := range t.leases {
		gone := l.round != t.round && answered(l.Link) && !t.unread[string(l.DUID)]
		if l.adopted != nil {
			i := t.byIndex[l.adopted.Index]
			gone = complete && l.round != t.round &&
				(i == nil || !open[i.Name] && slices.ContainsFunc(i.Addresses, func(a netip.Prefix) bool { return answered(linkOf(a).Masked()) }))
		}
		if gone {
			missing = append(missing, p)
		}
	}
	return missing
}
