package relays

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/policy"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// Leases returns the counts by which a change of the policy is judged; nil if the node is still counting.
func (s *Service) Leases(ctx context.Context) policy.Leases {
	if c := s.getCensus(ctx, true, listTimeout); c != nil {
		return c
	}
	return nil
}

// Behind implements policy.Leases. DHCPv4 servers do not store a relay's address, so an IPv4 relay has the leases of the link that its
// address selects.
func (c *census) Behind(prefix netip.Prefix, relayID []byte, refused func(netip.Addr) bool) (leases uint64) {
	if a := prefix.Addr(); a.Is4() && refused(a) {
		for _, id := range c.ipv4.selectedLinks(a) {
			leases += cmp.Or(c.ipv4.links[id], &linkCount{}).leases
		}
		return max(leases, c.ipv4.leasesOn(c.ipv4.byRelayID[string(relayID)]))
	}
	var paths []int
	if refused(prefix.Addr()) {
		paths = slices.Clone(c.byRelayID[string(relayID)])
	}
	for _, s := range c.addressesIn(prefix) {
		if refused(s.address) {
			paths = append(paths, s.path)
		}
	}
	slices.Sort(paths)
	return c.leasesOn(slices.Compact(paths))
}

// Hidden implements policy.Leases.
func (c *census) Hidden(who *adminv1.AnsweredRequestor, old, next *leasequery.Restriction) (all, own uint64, links []string) {
	c = c.ofFamily(who.GetIpv4())
	from, _ := netip.ParseAddr(who.GetAddress()) // a node wrote it
	its := c.visible(&leasequery.Restriction{Addresses: []netip.Addr{from}, RelayIDs: [][]byte{who.GetRelayId()}}, from)
	for _, b := range append(slices.Clip(who.GetLinks()), from.AsSlice()) {
		if a, ok := netip.AddrFromSlice(b); ok {
			for _, id := range c.selectedLinks(a) {
				its.links[id] = true
			}
		}
	}
	before, after := c.visible(old, from), c.visible(next, from)
	hasOwn := map[binding.LinkID]bool{}
	count := func(id binding.LinkID, path int, leases uint64) {
		if leases > 0 && before.has(id, path) && !after.has(id, path) {
			all, hasOwn[id] = all+leases, hasOwn[id] || its.has(id, path)
			if its.has(id, path) {
				own += leases
			}
		}
	}
	for id, l := range c.links {
		count(id, -1, l.withoutRelayData)
	}
	for i, p := range c.paths {
		count(p.link, i, p.leases)
	}
	names := map[bool][]string{}
	for id, is := range hasOwn {
		name := "no link"
		if prefixes := c.table.Prefixes(id); len(prefixes) > 0 {
			name = prefixes[0].String()
		}
		names[is] = append(names[is], name)
	}
	slices.Sort(names[true])
	slices.Sort(names[false])
	return all, own, append(names[true], names[false]...)
}

// visibility is the part of a census that a requestor may see: whole links, and single paths.
type visibility struct {
	links map[binding.LinkID]bool
	paths map[int]bool
}

func (v visibility) has(id binding.LinkID, path int) bool { return v.links[id] || v.paths[path] }

// visible returns the links and paths that a requestor at the address from may see under the restriction r. If r is nil, the requestor sees all links.
func (c *census) visible(r *leasequery.Restriction, from netip.Addr) visibility {
	return c.visibleOn(maps.Keys(c.links), r, from)
}

// visibleOn is like visible, but checks only the given links.
func (c *census) visibleOn(links iter.Seq[binding.LinkID], r *leasequery.Restriction, from netip.Addr) visibility {
	v := visibility{map[binding.LinkID]bool{}, map[int]bool{}}
	for id := range links {
		if r == nil || r.HoldsLink(c.table.Prefixes(id)) {
			v.links[id] = true
		}
	}
	if r == nil {
		return v
	}
	addresses := r.Addresses
	if len(r.Links)+len(r.RelayIDs)+len(r.Addresses) == 0 {
		addresses = []netip.Addr{from}
	}
	for _, a := range addresses {
		for _, s := range c.addressesIn(netip.PrefixFrom(a, a.BitLen())) {
			v.paths[s.path] = true
		}
	}
	for _, id := range r.RelayIDs {
		for _, i := range c.byRelayID[string(id)] {
			v.paths[i] = true
		}
	}
	return v
}
