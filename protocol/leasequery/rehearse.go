package leasequery

import (
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Rehearsal is a query that nobody sends. It shows what a requestor would get.
type Rehearsal struct {
	Requestor *Requestor // the entry of the policy for From; not nil
	From      netip.Addr
	Type      dhcpv6.QueryType
	RelayID   []byte // with QueryByRelayID; if empty, the requestor asks for each lease by that lease's own value
}

// Judge says what an answer does with a lease in force, on a link with these prefixes. The lease arrives if both results are true.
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
