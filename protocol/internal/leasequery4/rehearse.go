package leasequery4

import (
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// Rehearse returns the judge of a DHCPv4 query, or else the text with which it is refused.
func Rehearse(r leasequery.Rehearsal) (_ leasequery.Judge, refusal string) {
	var q query
	if q.by(r.Type, binding.ByEverything, nil); len(r.RelayID) > 0 {
		q.by(r.Type, binding.ByRelayID, r.RelayID)
	}
	if refused := q.obey(r.Requestor); refused.Reason != "" {
		return nil, refused.Text
	}
	s := sight{to: r.Requestor.Restricted}
	return func(link []netip.Prefix, e *binding.Entry) (isSelected, isPermitted bool) {
		return q.matches(nil, e), s.to == nil || s.to.HoldsLink(link) || s.seesRelayID(e)
	}, ""
}
