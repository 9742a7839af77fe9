package leasequery

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

const (
	optionHeader = 4 // octets of an option's code and length
	addressSize  = 16
)

// appendRelayData appends OPTION_LQ_RELAY_DATA (RFC 5007 4.1.2.4). The option contains the address of the outermost relay, followed by the nested
// Relay-forward messages. The client's own message and the hidden options are left out. If dst would get longer than maxTrailer, nothing is
// appended.
func appendRelayData(dst []byte, c binding.Chain, hidden hiddenOptions) []byte {
	start := len(dst)
	values := make([]int, 0, binding.MaxHops) // where the values of the nested options begin; they all end together
	for l := range c.Levels {
		values = append(values, len(dst)+optionHeader)
		if len(values) == 1 {
			dst = appendAddr(appendHeader(dst, dhcpv6.OptionLQRelayData, 0), peerOf(c))
		} else {
			dst = appendHeader(dst, dhcpv6.OptionRelayMessage, 0)
		}
		dst = append(dst, byte(dhcpv6.MessageRelayForward), l.HopCount)
		dst = appendAddr(appendAddr(dst, l.Link), l.Peer)
		dst = hidden.appendShown(dst, l.Options)
	}
	if len(dst) > maxTrailer {
		return dst[:start]
	}
	for _, value := range values {
		binary.BigEndian.PutUint16(dst[value-2:], uint16(len(dst)-value))
	}
	return dst
}

// peerOf returns the address from which the DHCP server received the outermost relay message. The source of the lease may not know this address. In
// that case peerOf returns the first global link-address in the chain, starting at the outermost relay. If there is none, it returns the address ::.
func peerOf(c binding.Chain) netip.Addr {
	if a := c.Sender(); !a.IsUnspecified() {
		return a
	}
	for l := range c.Levels {
		if a := l.Link; a.IsGlobalUnicast() {
			return a
		}
	}
	return netip.IPv6Unspecified()
}

// hiddenOptions lists the codes of the options that a requestor must not see.
type hiddenOptions []dhcpv6.OptionCode

func (h hiddenOptions) has(code uint16) bool { return slices.Contains(h, dhcpv6.OptionCode(code)) }

// appendShown appends a relay's options to an answer, without the hidden ones.
func (h hiddenOptions) appendShown(dst, options []byte) []byte {
	if len(h) == 0 {
		return append(dst, options...)
	}
	for code, v := range binding.Options(options) {
		if !h.has(code) {
			dst = appendOption(dst, dhcpv6.OptionCode(code), v)
		}
	}
	return dst
}
