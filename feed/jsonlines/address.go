package jsonlines

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/fsm/binding"
)

// parseAddress reads an address in a JSON line. Routers write its length behind it, as in 2001:db8::1/128. Any other length may be that of a
// delegated prefix, or of the network around the address, and nobody can tell which.
func parseAddress(text string) (netip.Addr, error) {
	text = strings.TrimSpace(text)
	address, _, is := strings.Cut(text, "/")
	if !is {
		return netip.ParseAddr(text)
	}
	p, err := netip.ParsePrefix(text)
	if err == nil && !p.IsSingleIP() {
		err = fmt.Errorf("%.60q is not an address alone: write %s (a lease gives a delegated prefix as \"prefix\")", text, address)
	}
	return p.Addr(), err
}

// parseNetwork reads a prefix of a link in a JSON line. Routers write it with the address that they have there, as in 2001:db8::1/64.
func parseNetwork(text string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(strings.TrimSpace(text))
	return p.Masked(), err
}

// parsePool reads a pool of a link: a prefix, or a range of IPv4 addresses.
func parsePool(text string) ([]netip.Prefix, error) {
	if strings.Contains(text, ":") || !strings.Contains(text, ".") {
		p, err := parseNetwork(text)
		return []netip.Prefix{p}, err
	}
	r, err := serverconf.ParseRange(text)
	return binding.AppendRange(nil, r.First, r.Last), err
}
