package searchtext

import (
	"net/netip"
	"strings"

	"github.com/leasehold/leasehold/internal/typed"
)

// ParseAddress parses an address or a prefix. It also accepts the forms that abuse reports use: with a port (192.0.2.1:80), in brackets ([2001:db8::1]),
// or with its dots in brackets (192[.]0[.]2[.]1).
func ParseAddress(text string) (netip.Prefix, error) {
	text = strings.Trim(strings.NewReplacer("[.]", ".", "[:]", ":").Replace(typed.Trim(text)), "()<>,;.")
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		text = withPort.Addr().String()
	}
	p, err := typed.AddressOrPrefix(strings.Trim(text, "[]"))
	if p != p.Masked() { // a text such as 192.0.2.3/24 has host bits, and means the single address
		p = netip.PrefixFrom(p.Addr(), p.Addr().BitLen())
	}
	return p, err
}
