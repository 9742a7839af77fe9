package leasequery

import (
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// beginSpan selects the clients of a query with a start time or an end time (RFC 7653 6.3.2, 6.3.3). Unlike begin, it also finds clients by their
// ended bindings. hasReport must return whether there is anything to report about a client in that span of time. The caller sends the status
// refusedIfEmpty only if the answer contains no client.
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
	sought := binding.Query{By: binding.By(q.kind), Value: q.value, Links: links, Ended: true}
	if q.span.hasStart {
		sought.ChangedAfter = q.span.toChanges(s.filter.view.Clock()).from - 1
	}
	s.open(sought)
	return nil, unknownLink
}

// emptiedLinks holds the links that a link-address no longer selects, because all bindings with that link-address have ended. These ended bindings
// must still be reported. Nothing else on such a link is reported.
type emptiedLinks struct {
	linkAddress  netip.Addr
	withSelected []binding.LinkID // the emptied links together with the links that are still selected; sorted
}

// findEmptiedLinks finds the links that have ended bindings with this link-address, but are not in selected. It returns nil if there are no such
// links.
func findEmptiedLinks(view binding.View, linkAddress netip.Addr, selected []binding.LinkID) *emptiedLinks {
	all := view.SelectEnded(slices.Clone(selected), linkAddress)
	slices.Sort(all)
	if all = slices.Compact(all); len(all) == len(selected) {
		return nil
	}
	return &emptiedLinks{linkAddress, all}
}

// scopeOf returns the scope that limits the reports about the clients on a link. Only an emptied link has a limit (see emptiedLinks).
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

// selectChangedAddress selects the clients for a query by address that has a start time or an end time. It first tries the clients that have or had
// exactly this address. If they have nothing to report and the address is not leased now, it tries the delegated prefixes that contain the address,
// longest first. If it finds nothing to report, it returns the result of selectAddress.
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
