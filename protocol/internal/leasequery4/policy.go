package leasequery4

import (
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// obey applies a requestor's stanza to the query: whether it may be asked, and which options its answers have.
func (q *query) obey(r *leasequery.Requestor) Refusal {
	switch {
	case !r.Allows(q.kind):
		return notAllowed("query_types of the requestor's stanza does not have this type")
	case r.Restricted != nil && !r.Restricted.MatchesIPv4(): // it would take every customer for unknown
		return notAllowed("the requestor's stanza is restricted, and has neither IPv4 links nor relay_ids: it can match no IPv4 lease")
	}
	for _, c := range r.SensitiveIPv4 {
		q.shown.remove(dhcpv4.OptionCode(c))
	}
	return Refusal{}
}

// sight is what a requestor may see in one view.
type sight struct {
	to   *leasequery.Restriction // nil: everything
	view binding.View
	link binding.LinkID // that seen is about; no link has the id 0
	seen bool
}

// seesLink reports whether the requestor may see everything on a link.
func (s *sight) seesLink(link binding.LinkID) bool {
	if s.to == nil {
		return true
	}
	if s.link != link {
		s.link, s.seen = link, s.to.HoldsLink(s.view.LinkPrefixes(link))
	}
	return s.seen
}

// seesFree reports whether the requestor may learn that an address is free.
func (s *sight) seesFree(a netip.Addr) bool {
	if s.to == nil {
		return true
	}
	link, ok := s.view.LinkHolding(a)
	return ok && s.seesLink(link)
}

// sees reports whether the requestor may see a lease.
func (s *sight) sees(link binding.LinkID, e *binding.Entry) bool {
	return s.seesLink(link) || s.seesRelayID(e)
}

func (s *sight) seesRelayID(e *binding.Entry) bool {
	id := binding.SubOption(binding.ReadLease4(e.Prefix.Addr(), nil, e.Options).RelayAgentInfo, binding.SubOptionRelayID)
	return len(id) > 0 && slices.ContainsFunc(s.to.RelayIDs, func(want []byte) bool { return string(want) == string(id) })
}
