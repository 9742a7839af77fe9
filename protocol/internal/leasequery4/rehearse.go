package leasequery4

import (
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// Rehearse simulates a DHCPv4 query. The result is a Judge, which says for each lease whether the answer would include it. If the query would be refused,
// Rehearse returns nil and the text of the refusal.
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
