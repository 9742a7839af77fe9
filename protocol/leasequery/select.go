package leasequery

import (
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/internal/leaseview"
)

// selection finds the clients that a query selects in a view, and iterates over them. It uses View.Select, which has an index for each type of
// query.
type selection struct {
	filter  filter
	walk    leaseview.Walk
	isOpen  bool        // false if the query selects no client
	isAhead bool        // true if walk.Client already holds the client for the next call of the method next
	plain   plainCursor // the walk's cursor, for the fast path in Answer.Run; nil if the fast path cannot be used

	links       []binding.LinkID // memory for selectLinks
	emptied     *emptiedLinks    // set only for a query with a start time or an end time, and usually nil even then
	clientOn    []binding.LinkID // memory for selectOneLink
	clientLinks []netip.Addr     // UDP only: if the client is on several links, their addresses are sent instead of client data
}

// plainCursor is a cursor that can encode messages directly, but only for plain clients. A client is plain if all its bindings are in force and have
// the same relay chain.
type plainCursor interface {
	// AppendPlain appends one framed message for each client, until dst has stop octets or the next client is not plain. Each message begins
	// with head. Lifetimes count from now.
	AppendPlain(dst []byte, stop int, head []byte, now binding.Time) (out []byte, clients, bindings int)
}

// begin selects the clients of a query that has neither a start time nor an end time. A query with such a time uses beginSpan.
func (s *selection) begin(q *query, over Transport) *refusal {
	links, refused := s.selectLinks(q.link)
	if refused != nil {
		return refused
	}
	switch q.kind {
	case dhcpv6.QueryByAddress: // RFC 5007 4.1.2.1
		return s.selectAddress(q.address, links)
	case dhcpv6.QueryByClientID: // RFC 5007 4.1.2.1
		s.open(binding.Query{By: binding.ByClientID, Value: q.value, Links: links})
		if over == UDP {
			s.selectOneLink(q.link)
		}
	case dhcpv6.QueryByRelayID: // RFC 5460 5.3.1
		s.open(binding.Query{By: binding.ByRelayID, Value: q.value, Links: links})
	case dhcpv6.QueryByLinkAddress: // RFC 5460 5.3.2
		s.open(binding.Query{By: binding.ByLinkAddress, Links: links})
	case dhcpv6.QueryByRemoteID: // RFC 5460 5.3.3
		s.open(binding.Query{By: binding.ByRemoteID, Value: q.value, Links: links})
	}
	if !s.filter.restrictor.applies {
		s.plain, _ = s.walk.Cursor.(plainCursor)
	}
	return nil
}

// selectLinks returns the links that a link-address selects. For the link-address :: it returns nil, which means all links.
func (s *selection) selectLinks(linkAddress netip.Addr) ([]binding.LinkID, *refusal) {
	if linkAddress.IsUnspecified() {
		return nil, nil
	}
	if s.links = s.filter.view.SelectLinks(s.links[:0], linkAddress); len(s.links) == 0 {
		return []binding.LinkID{}, refuseUnknownLink(linkAddress)
	}
	return s.links, nil
}

func refuseUnknownLink(linkAddress netip.Addr) *refusal {
	return refuse(dhcpv6.StatusNotConfigured, "no link has the link-address %v", linkAddress)
}

// open begins a walk over the clients in the view that match q.
func (s *selection) open(q binding.Query) {
	s.filter.sought = q
	if s.emptied != nil {
		q.Links = s.emptied.withSelected
	}
	s.walk.Begin(s.filter.view, q)
	s.isOpen, s.isAhead = true, false
}

// next returns the next client, or nil after the last. The client is valid until the next call.
func (s *selection) next() *binding.Client {
	if s.isOpen && (s.isAhead || s.walk.Next()) {
		s.isAhead = false
		return &s.walk.Client
	}
	return nil
}

// selectAddress selects the client that has a lease of exactly this address. If there is none, it selects the client with the longest delegated
// prefix that contains the address. If links is not empty, the client must be on one of these links.
func (s *selection) selectAddress(address netip.Addr, links []binding.LinkID) *refusal {
	if !canBeLeased(address) {
		return refuse(dhcpv6.StatusNotConfigured, "%v is not a global unicast address", address)
	}
	found, isHidden := s.readHolder(binding.Key{Prefix: netip.PrefixFrom(address, address.BitLen())})
	if !found && !isHidden {
		if prefix, _, ok := s.filter.view.FindDelegated(address); ok {
			found, _ = s.readHolder(prefix)
		}
	}
	s.isOpen = found && (len(links) == 0 || slices.Contains(links, s.walk.Client.Link))
	if found || len(links) > 0 {
		return nil
	}
	if _, isKnown := s.filter.view.LinkHolding(address); !isKnown {
		return refuse(dhcpv6.StatusNotConfigured, "no link holds %v", address)
	}
	return nil
}

func canBeLeased(a netip.Addr) bool {
	return !a.IsUnspecified() && !a.IsMulticast() && !a.IsLinkLocalUnicast() && !a.Is4In6()
}

// readHolder looks up the client that leases the address or prefix in key, and reads the client into s.walk.Client. found is true if the lease
// exists and the requestor may see it. isHidden is true if the lease exists but the requestor may not see it.
func (s *selection) readHolder(key binding.Key) (found, isHidden bool) {
	s.open(binding.Query{By: binding.ByAddress, Key: key})
	if s.isAhead = s.walk.Next(); !s.isAhead {
		return false, false
	}
	match, isHidden := s.filter.findMatch(&s.walk.Client)
	return match != nil, isHidden
}

// reset makes the selection empty, for the next query in the same view.
func (s *selection) reset() {
	s.isOpen, s.plain = false, nil
	s.clientLinks = s.clientLinks[:0]
}

// release releases the view, if there is one.
func (s *selection) release() {
	s.walk.Forget()
	if s.filter.view != nil {
		s.filter.view.Release()
	}
	s.filter = filter{}
}
