package leasequery

import (
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/internal/leaseview"
)

// beginSpan selects the clients of a query with a start time or an end time (RFC 7653 6.3.2, 6.3.3). Unlike begin, it also finds clients by their
// ended bindings. hasReport says whether a client has anything to report in that span of time. The second refusal applies only if no client has.
func (s *selection) beginSpan(q *query, hasReport func(*binding.Client) bool) (refused, refusedIfEmpty *refusal) {
	links, unknownLink := s.selectLinks(q.link)
	if q.kind == dhcpv6.QueryByLinkAddress {
		s.emptied = findEmptiedLinks(s.filter.view, q.link, links)
	}
	switch {
	case unknownLink != nil && s.emptied == nil:
		return unknownLink, nil
	case q.kind == dhcpv6.QueryByAddress:
		return s.selectChangedAddress(q.address, links, hasReport), nil
	}
	s.open(binding.Query{By: binding.By(q.kind), Value: q.value, Links: links, Ended: true})
	return nil, unknownLink
}

// emptiedLinks are links that a link-address no longer selects, because all bindings with that link-address have ended. These ends must still be
// reported, but nothing else from such a link.
type emptiedLinks struct {
	linkAddress  netip.Addr
	withSelected []binding.LinkID // these links and the selected ones, sorted
}

// findEmptiedLinks returns nil if the link-address has no such links.
func findEmptiedLinks(view leaseview.View, linkAddress netip.Addr, selected []binding.LinkID) *emptiedLinks {
	all := view.SelectEnded(slices.Clone(selected), linkAddress)
	slices.Sort(all)
	if all = slices.Compact(all); len(all) == len(selected) {
		return nil
	}
	return &emptiedLinks{linkAddress, all}
}

// scopeOf returns what may be reported about the clients on a link.
func (s *selection) scopeOf(link binding.LinkID) scope {
	if s.emptied == nil || hasLink(s.filter.sought.Links, link) {
		return scope{}
	}
	return scope{onlyEnds: true, linkAddress: s.emptied.linkAddress}
}

// hasLink reports whether a link is in a sorted list.
func hasLink(list []binding.LinkID, id binding.LinkID) bool {
	_, found := slices.BinarySearch(list, id)
	return found
}

// selectChangedAddress selects the clients that have or had exactly this address. If none of them has a report, it tries the delegated prefixes
// that contain the address, the longest first. If that finds nothing either, the status is that of selectAddress.
func (s *selection) selectChangedAddress(address netip.Addr, links []binding.LinkID, hasReport func(*binding.Client) bool) *refusal {
	refused := s.selectAddress(address, links)
	if !canBeLeased(address) {
		return refused
	}
	s.filter.address = address
	try := func(key binding.Key) bool {
		s.open(binding.Query{By: binding.ByAddress, Key: key, Links: links, Ended: true})
		for c := s.next(); c != nil; c = s.next() {
			if hasReport(c) {
				s.rewind()
				return true
			}
		}
		s.isOpen = false
		return false
	}
	if try(binding.Key{Prefix: netip.PrefixFrom(address, address.BitLen())}) {
		return nil
	}
	if _, _, isLeased := s.filter.view.FindAddress(address); isLeased {
		return refused
	}
	for bits := address.BitLen(); bits >= 0; bits-- {
		if try(binding.Key{Prefix: netip.PrefixFrom(address, bits).Masked(), Delegated: true}) {
			return nil
		}
	}
	return refused
}

// rewind goes back to the first client.
func (s *selection) rewind() {
	if s.isOpen {
		s.open(s.filter.sought)
	}
}
