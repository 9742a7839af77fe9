package table

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/protocol/requestor"
)

// A round queries each link once. Leases that are missing from the answers are removed only at the end of the round. So if a customer has moved
// to another link, the route changes in one step. evidence.go decides whether a missing lease has ended.

// BeginRound returns the links to query, each with the link-address for its query. Links that an aborted round has left out come first.
func (t *Table) BeginRound() []netip.Prefix {
	t.round++
	clear(t.unreadableClients)
	t.newLinks = nil
	used := map[netip.Prefix]bool{}
	for _, l := range t.leases {
		used[l.Link] = true
	}
	maps.DeleteFunc(t.links, func(p netip.Prefix, l *link) bool { return l.interfaces == 0 && !l.further && !used[p] })
	return t.Links()
}

// Links returns the links to query, each with the link-address for its query. Unlike BeginRound, it does not begin a round.
func (t *Table) Links() (out []netip.Prefix) {
	for p, l := range t.links {
		out = append(out, netip.PrefixFrom(l.address, p.Bits()))
	}
	slices.SortFunc(out, func(a, b netip.Prefix) int {
		return cmp.Or(cmp.Compare(t.links[a.Masked()].asked, t.links[b.Masked()].asked), a.Addr().Compare(b.Addr()))
	})
	return out
}

// Asking records that this round starts the query for a link.
func (t *Table) Asking(link netip.Prefix) {
	l := t.links[link.Masked()]
	l.asked, l.lastAnswer, t.previous = t.round, evidence{}, Lease{}
}

// Answered records that Apply has received all clients of a link in this round. It is not called for a link that the server does not know.
func (t *Table) Answered(link netip.Prefix) {
	l := t.links[link.Masked()]
	l.answered, l.answeredAt = t.round, t.now()
}

// EndRound removes the leases that have ended according to this round's answers. Other leases that are missing from the answers become problems.
// complete is true if at least one link was answered, and no query has failed.
func (t *Table) EndRound(complete bool, now time.Time) {
	for p, links := range t.missingLeases(complete) {
		d := t.doubts[p]
		if d.why = t.whyKept(t.leases[p], links); d.why != "" && !d.ended && !t.leases[p].Partial {
			t.doubts[p], t.dirty[p] = d, struct{}{}
		} else if d.older != nil && d.older.round == t.round {
			t.putLease(d.older)
		} else {
			t.endLease(p, now)
		}
	}
	for p, l := range t.leases {
		if complete && l.adopted != nil && l.round != t.round && t.doubts[p].why == "" {
			t.doubts[p], t.dirty[p] = doubt{why: whyUnknown}, struct{}{}
		}
	}
}

// Missing returns the links whose answers lack leases, or have older ones, each with the address to ask by. The value is the oldest
// Transaction of these leases. Ask for the changes since then, and give them to ApplyChange before EndRound.
func (t *Table) Missing(complete bool) map[netip.Prefix]uint32 {
	out := map[netip.Prefix]uint32{}
	for p, links := range t.missingLeases(complete) {
		for _, link := range links {
			link = netip.PrefixFrom(t.links[link].address, link.Bits())
			if since, ok := out[link]; !ok || t.leases[p].Transaction < since {
				out[link] = t.leases[p].Transaction
			}
		}
	}
	return out
}

// ApplyChange applies a client from a query for changes since a time that Missing has returned. Such data about a missing lease is newer than
// the stored lease.
func (t *Table) ApplyChange(c *requestor.Client) {
	for reported := range t.listRouted(c, new(Lease)) {
		p := reported.Prefix.Masked()
		l, d := t.leases[p], t.doubts[p]
		if l == nil || l.round == t.round || !c.HasBaseTime || isOlder(c, l, true) {
			continue
		}
		if reported.Valid > 0 || l.adopted != nil || string(l.DUID) == string(c.DUID) {
			d.ended = true
			t.doubts[p] = d
		}
	}
}

// HasDoubts reports whether there is a lease that the servers do not confirm.
func (t *Table) HasDoubts() bool { return len(t.doubts) > 0 }

// missingLeases returns the prefixes of the leases that this round has not confirmed. Each prefix maps to the answered links whose answers
// should have contained the lease.
func (t *Table) missingLeases(complete bool) map[netip.Prefix][]netip.Prefix {
	if t.unreadableClients[""] {
		return nil
	}
	answered := func(p netip.Prefix) bool { return t.links[p] != nil && t.links[p].answered == t.round }
	// An adopted route may belong to any link of its interface, or to one behind it.
	open := map[string]bool{} // interfaces with a further link that has no answer; the key "" stands for all interfaces
	for _, f := range t.config.Further {
		open[f.Interface] = open[f.Interface] || !answered(f.Prefix.Masked())
	}
	complete = complete && len(t.unreadableClients) == 0 && !open[""]
	out := map[netip.Prefix][]netip.Prefix{}
	for p, l := range t.leases {
		switch {
		case l.round == t.round:
		case l.adopted == nil && answered(l.Link) && !t.unreadableClients[string(l.DUID)]:
			out[p] = []netip.Prefix{l.Link}
		case l.adopted != nil && complete:
			i := t.ports[l.adopted.Index]
			if i == nil || !i.customer {
				out[p] = nil
			} else if links := slices.DeleteFunc(t.linksBehind(i), func(p netip.Prefix) bool { return !answered(p) }); len(links) > 0 && !open[i.Name] {
				out[p] = links
			}
		}
	}
	return out
}

// linksBehind returns the links of an interface, and the further links that are configured for it.
func (t *Table) linksBehind(i *port) (links []netip.Prefix) {
	for _, a := range i.Addresses {
		links = append(links, t.linkOf(a).Masked())
	}
	for _, f := range t.config.Further {
		if f.Interface == "" || f.Interface == i.Name {
			links = append(links, f.Prefix.Masked())
		}
	}
	return links
}
