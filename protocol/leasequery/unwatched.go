package leasequery

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// unwatched says that an answer may lack leases, because no agent watches a source that may have some.
type unwatched struct {
	is     bool
	source string // empty if the cluster has no IPv6 source yet
}

// status returns the mark of the answer. With leases it is a success: no other node has more, and some routers drop an answer that ends otherwise.
func (u unwatched) status(hasClients bool) *refusal {
	s := dhcpv6.StatusQueryTerminated
	if hasClients {
		s = dhcpv6.StatusSuccess
	}
	if u.source == "" {
		return refuse(s, "%s a DHCPv6 server yet", wording.Unwatched)
	}
	return refuse(s, "%s the source %s, so its newest leases may be missing", wording.Unwatched, u.source)
}

// findUnwatched is called after selection.begin, whose result is refused.
func (s *selection) findUnwatched(q *query, refused *refusal) (u unwatched) {
	view, now := s.filter.view, s.filter.now
	if view.IsWatched(now) {
		return u
	}
	byAddress := q.kind == dhcpv6.QueryByAddress
	if byAddress && (s.isOpen || !canBeLeased(q.address)) { // an address has one holder, so nothing is missing beside it
		return u
	}
	var links []binding.LinkID // nil: all. An address outside every link may be in any server's pool of prefixes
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
	u.source, u.is = view.Unwatched(links, now)
	return u
}
