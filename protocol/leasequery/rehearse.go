package leasequery

import (
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Rehearsal describes a simulated query. Rehearse uses it to show which leases a requestor would get.
type Rehearsal struct {
	Requestor *Requestor // the policy's access rule for the address From; must not be nil
	From      netip.Addr
	Type      dhcpv6.QueryType
	RelayID   []byte // the relay-id for QueryByRelayID; if empty, all leases are selected, as if the requestor asked for each lease separately
}

// Judge says whether an answer would include the active lease e. The parameter link has the prefixes of the lease's link. The lease is included if the
// query selects it (isSelected) and the access rule allows it (isPermitted).
type Judge func(link []netip.Prefix, e *binding.Entry) (isSelected, isPermitted bool)

// Rehearse returns the Judge for a DHCPv6 query. If the query would be refused, Rehearse returns nil and the text of the refusal.
func Rehearse(r Rehearsal) (_ Judge, refusal string) {
	if refused := r.Requestor.checkQueryType(r.Type); refused != nil {
		return nil, refused.Text
	}
	var f filter
	if f.restrictor.begin(r.Requestor, r.From); len(r.RelayID) > 0 {
		f.sought = binding.Query{By: binding.ByRelayID, Value: r.RelayID}
	}
	return func(link []netip.Prefix, e *binding.Entry) (isSelected, isPermitted bool) {
		x := &f.restrictor
		x.forgetChain()
		return f.matches(e), !x.applies || holdsLink(x.links, link) || x.permitsChain(e.Chain)
	}, ""
}
