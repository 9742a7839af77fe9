package jsonlines

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
)

// parseAddress parses an address. Routers append the length, as in 2001:db8::1/128, and that is accepted. Any other length is an error: it
// could mean a delegated prefix, or the network of the address.
func parseAddress(text string) (netip.Addr, error) {
	a, err := typed.Address(text)
	if err != nil && strings.Contains(text, "/") && !strings.Contains(text, ".") {
		err = fmt.Errorf(`%w (a lease gives a delegated prefix as "prefix")`, err)
	}
	return a, err
}

// parseNetwork parses a prefix of a link. It clears the host bits, because routers write their own address, as in 2001:db8::1/64.
func parseNetwork(text string) (netip.Prefix, error) {
	p, err := typed.Prefix(text)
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
