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

// appendRelayData appends OPTION_LQ_RELAY_DATA (RFC 5007 4.1.2.4). It has the address of the outermost relay, and then the Relay-forward messages,
// each inside the one before. It lacks the client's own message and the hidden options. If dst would get longer than maxTrailer, nothing is appended.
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

// peerOf returns the address that sent the outermost relay message to the server. If the source does not know it, the outermost relay's
// global link-address is used instead, or that of the next relay inside.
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

// hiddenOptions are the codes of options that are never shown.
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
