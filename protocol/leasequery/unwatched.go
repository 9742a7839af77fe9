package leasequery

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// markUnwatched returns the status of an answer that may lack leases, because no agent watches the source. If the answer has leases, the status is
// Success: no other node has more leases, and some routers drop an answer with another status.
func markUnwatched(source string, hasClients bool) *refusal {
	s := dhcpv6.StatusQueryTerminated
	if hasClients {
		s = dhcpv6.StatusSuccess
	}
	return refuse(s, "%s the source %s, so its newest leases may be missing", wording.Unwatched, source)
}

// findUnwatched returns the name of a source that no agent watches and that may have more leases for the query. It returns "" if there is no such source.
// The parameter refused is the result of s.begin.
func (s *selection) findUnwatched(q *query, refused *refusal) string {
	view, now := s.filter.view, s.filter.now
	if view.IsWatched(now) {
		return ""
	}
	byAddress := q.kind == dhcpv6.QueryByAddress
	// In a query by address, no lease can be missing if a lease was found, because an address has only one holder. The same is true if the address cannot be
	// leased.
	if byAddress && (s.isOpen || !canBeLeased(q.address)) {
		return ""
	}
	// A nil slice means all links. The slice also stays nil for an address outside every link, because that address may be in any server's pool of prefixes.
	var links []binding.LinkID
	switch {
	case !q.link.IsUnspecified() && refused != nil:
		links = []binding.LinkID{}
	case !q.link.IsUnspecified():
		links = s.links
	case byAddress && refused == nil:
		link, _ := view.LinkHolding(q.address)
		s.links = append(s.links[:0], link)
		links = s.links
	}
	return view.Unwatched(links, now)
}
