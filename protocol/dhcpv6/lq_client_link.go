package dhcpv6

import (
	"iter"
	"net/netip"
)

// LQClientLink is the value of OPTION_LQ_CLIENT_LINK (RFC 5007 4.1.2.5) as octets: link-addresses, 16 octets each.
type LQClientLink []byte

// ParseLQClientLink reads the value of OPTION_LQ_CLIENT_LINK: a multiple of 16 octets, at least one address.
func ParseLQClientLink(value []byte) (LQClientLink, error) {
	if len(value) == 0 || len(value)%addressOctets != 0 {
		return nil, parseError(OptionLQClientLink, len(value), ErrLength)
	}
	return LQClientLink(value), nil
}

// NewLQClientLink builds an OPTION_LQ_CLIENT_LINK from the link-addresses. Only the first 4,095 fit; any others are dropped.
func NewLQClientLink(links ...netip.Addr) LQClientLink {
	var l LQClientLink
	for _, a := range links[:min(len(links), maxOptionValue/addressOctets)] {
		l = appendAddress(l, a)
	}
	return l
}

// Addresses iterates over the link-addresses in the OPTION_LQ_CLIENT_LINK in order.
func (l LQClientLink) Addresses() iter.Seq[netip.Addr] {
	return func(yield func(netip.Addr) bool) {
		for i := 0; i+addressOctets <= len(l); i += addressOctets {
			if !yield(netip.AddrFrom16([16]byte(l[i:]))) {
				return
			}
		}
	}
}

// AppendBinary appends OPTION_LQ_CLIENT_LINK with its header. It returns ErrTooLong if the value exceeds 65,535 octets.
func (l LQClientLink) AppendBinary(dst []byte) ([]byte, error) {
	return AppendOption(dst, OptionLQClientLink, l)
}

// Length is the length of OPTION_LQ_CLIENT_LINK in octets, header included.
func (l LQClientLink) Length() int { return optionHeaderOctets + len(l) }
