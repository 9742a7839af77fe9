package searchtext

import (
	"net/netip"
	"strings"

	"github.com/leasehold/leasehold/internal/typed"
)

// ParseAddress reads an address or a prefix as reports write it: also with a port, in brackets, or with its dots in brackets.
func ParseAddress(text string) (netip.Prefix, error) {
	text = strings.Trim(strings.NewReplacer("[.]", ".", "[:]", ":").Replace(typed.Trim(text)), "()<>,;.")
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		text = withPort.Addr().String()
	}
	p, err := typed.AddressOrPrefix(strings.Trim(text, "[]"))
	if p != p.Masked() { // a host's address, with the length of its subnet
		p = netip.PrefixFrom(p.Addr(), p.Addr().BitLen())
	}
	return p, err
}
