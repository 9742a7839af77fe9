package dhcpv6

import "net/netip"

// LQRelayData is the value of OPTION_LQ_RELAY_DATA (RFC 5007 4.1.2.4). Peer is the address from which the DHCP server received the
// outermost relay message. Message is that relay message, with the client's own message removed.
type LQRelayData struct {
	Peer    netip.Addr
	Message []byte // a RELAY-FORW message; parse it with ParseRelayChain
}

// ParseLQRelayData reads the value of OPTION_LQ_RELAY_DATA. It does not validate the relay message inside.
func ParseLQRelayData(value []byte) (LQRelayData, error) {
	if len(value) < lqRelayDataFixedOctets {
		return LQRelayData{}, parseError(OptionLQRelayData, len(value), ErrLength)
	}
	return LQRelayData{Peer: netip.AddrFrom16([16]byte(value)), Message: value[lqRelayDataFixedOctets:]}, nil
}

// AppendBinary appends OPTION_LQ_RELAY_DATA with its header. It returns ErrTooLong if the value exceeds 65,535 octets.
func (d LQRelayData) AppendBinary(dst []byte) ([]byte, error) {
	n := lqRelayDataFixedOctets + len(d.Message)
	if n > maxOptionValue {
		return dst, ErrTooLong
	}
	return append(appendAddress(appendOptionHeader(dst, OptionLQRelayData, n), d.Peer), d.Message...), nil
}

// Length is the length of OPTION_LQ_RELAY_DATA in octets, header included.
func (d LQRelayData) Length() int {
	return optionHeaderOctets + lqRelayDataFixedOctets + len(d.Message)
}
