package leasequery

import (
	"cmp"
	"slices"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// The policy limits a requestor in three ways: which queries it may send, which options it gets, and which bindings it sees. The last is in
// restriction.go.

// checkQueryType returns a refusal if the requestor may not send this type of query.
func (r *Requestor) checkQueryType(kind dhcpv6.QueryType) *refusal {
	if r.Allows(kind) {
		return nil
	}
	return refuse(dhcpv6.StatusNotAllowed, "this requestor may not use %v", kind)
}

// checkSubscription returns a refusal if the requestor may not subscribe with this type of query. The type 0 means all clients.
func (r *Requestor) checkSubscription(kind dhcpv6.QueryType) *refusal {
	switch {
	case r != nil && r.NoActive:
		return refuse(dhcpv6.StatusNotAllowed, "this requestor may not subscribe")
	case kind == 0 && !r.Allows(kind):
		return refuse(dhcpv6.StatusNotAllowed, "this requestor may not subscribe to everything")
	}
	return r.checkQueryType(kind)
}

// shownOptions says which options a requestor gets with the bindings of each client.
type shownOptions struct {
	requested []dhcpv6.OptionCode // sorted
	hidden    hiddenOptions
	relayData bool // whether the requestor gets OPTION_LQ_RELAY_DATA
	beside    bool // whether the relay data follows OPTION_CLIENT_DATA, instead of being inside it
	none      bool // true if the requestor gets neither relay data nor client options
}

// choose decides which options the requestor gets, and stores the result in o. The decision depends on the engine's Config, the requestor's entry in
// the policy, and the query.
func (o *shownOptions) choose(config *Config, r *Request, q *query) {
	own := cmp.Or(r.Requestor, &Requestor{})
	o.requested = q.requested
	o.hidden = append(append(o.hidden[:0], config.Sensitive...), own.Sensitive...)
	if r.Message.Type == dhcpv6.MessageActiveLeasequery { // RFC 7653 9.3
		o.hidden = append(append(o.hidden, config.ActiveSensitive...), own.ActiveSensitive...)
	}
	wantsRelayData := cmp.Or(own.RelayData, config.RelayData) == RelayDataAlways || q.asks(dhcpv6.OptionLQRelayData)
	o.relayData = wantsRelayData && !o.hidden.has(uint16(dhcpv6.OptionLQRelayData))
	o.beside = r.Over == UDP && cmp.Or(own.RelayDataPlace, config.RelayDataPlace) == RelayDataInMessage
	o.none = !o.relayData && !slices.ContainsFunc(o.requested, isClientOption)
}
