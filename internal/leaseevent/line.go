package leaseevent

import (
	"bytes"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// The options of DHCPv6 (RFC 8415 21.18, RFC 4649, RFC 4580, RFC 5460) and the sub-option of option 82 (RFC 3993) that describe a line.
const (
	optionInterfaceID     = 18
	optionRemoteID        = 37
	optionSubscriberID    = 38
	optionRelayID         = 53
	subOptionSubscriberID = 6
)

// Line says where a customer is connected. Of several relays, the one nearest to the client counts for each field.
type Line struct {
	Relay        netip.Addr // the link-address; only in DHCPv6
	RelayID      []byte
	Port         []byte // interface-id or circuit-id
	Uplink       []byte // the interface-id of the next relay, behind which that port is
	RemoteID     []byte // without the enterprise number
	SubscriberID []byte
}

// LineOf reads the line of a lease. The result shares memory with the arguments.
func LineOf(ipv4 bool, chain binding.Chain, options []byte) (l Line) {
	if ipv4 {
		info := binding.ReadLease4(netip.Addr{}, nil, options).RelayAgentInfo
		return Line{RelayID: binding.SubOption(info, binding.SubOptionRelayID), Port: binding.SubOption(info, binding.SubOptionCircuitID),
			RemoteID: binding.SubOption(info, binding.SubOptionRemoteID), SubscriberID: binding.SubOption(info, subOptionSubscriberID)}
	}
	for level := range chain.Levels {
		if !level.Link.IsUnspecified() {
			l.Relay = level.Link
		}
		for code, value := range binding.Options(level.Options) {
			switch code {
			case optionInterfaceID:
				l.Uplink, l.Port = l.Port, value
			case optionRemoteID:
				l.RemoteID = value[min(4, len(value)):]
			case optionSubscriberID:
				l.SubscriberID = value
			case optionRelayID:
				l.RelayID = value
			}
		}
	}
	return l
}

// IsKnown reports whether the line has any field.
func (l Line) IsKnown() bool { return !l.Equal(Line{}) }

// Equal reports whether two lines are the same.
func (l Line) Equal(o Line) bool {
	return l.Relay == o.Relay && bytes.Equal(l.RelayID, o.RelayID) && bytes.Equal(l.Port, o.Port) && bytes.Equal(l.Uplink, o.Uplink) &&
		bytes.Equal(l.RemoteID, o.RemoteID) && bytes.Equal(l.SubscriberID, o.SubscriberID)
}
