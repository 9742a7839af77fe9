package leasequery

import (
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// selectOneLink narrows a query by client-id to one link, because a reply over UDP can describe only one link (RFC 5007 4.4.1).
// If the client is on several links and the query has no link-address, the requestor gets the list of these links instead.
// If the query has a link-address, the link is chosen in this order of preference:
//
//  1. the link that this link-address represents in a list of links (see View.Representative)
//  2. the link with the longest prefix that contains the link-address
//  3. the link with the client's newest transaction
func (s *selection) selectOneLink(linkAddress netip.Addr) {
	view := s.filter.view
	best := s.findClientLinks(linkAddress)
	s.isOpen = false
	switch {
	case len(s.clientOn) == 0:
		return
	case len(s.clientOn) > 1 && linkAddress.IsUnspecified():
		for _, link := range s.clientOn {
			if address := view.Representative(link); address.IsValid() {
				s.clientLinks = append(s.clientLinks, address)
			}
		}
		return
	case len(s.clientOn) > 1:
		if i := slices.IndexFunc(s.clientOn, func(link binding.LinkID) bool { return view.Representative(link) == linkAddress }); i >= 0 {
			best = i
		}
	}
	narrowed := s.filter.sought
	narrowed.Links = s.clientOn[best : best+1]
	s.open(narrowed)
}

// findClientLinks fills s.clientOn with the links on which the client has a lease. It returns the index of the best link. The best link has the
// longest prefix that contains linkAddress. Among equal links, the link with the client's newest transaction is best.
func (s *selection) findClientLinks(linkAddress netip.Addr) (best int) {
	s.clientOn = s.clientOn[:0]
	longest, newest := -1, binding.Time(0)
	for c := s.next(); c != nil; c = s.next() {
		match, _ := s.filter.findMatch(c)
		if match == nil {
			continue
		}
		length := findLongestMatch(s.filter.view.LinkPrefixes(c.Link), linkAddress)
		if length > longest || (length == longest && match.LastTransaction > newest) {
			best = len(s.clientOn)
			longest, newest = length, match.LastTransaction
		}
		s.clientOn = append(s.clientOn, c.Link)
	}
	return best
}

// findLongestMatch returns the length of the longest prefix that contains the address, or 0.
func findLongestMatch(prefixes []netip.Prefix, a netip.Addr) (length int) {
	for _, p := range prefixes {
		if p.Contains(a) {
			length = max(length, p.Bits())
		}
	}
	return length
}
