package cli

import (
	"crypto/rand"
	"fmt"
	"net/netip"

	"github.com/leasehold/leasehold/internal/typed"
)

// NewDUID returns a random DUID of type UUID (RFC 6355). Commands use it in their queries if the user gives none.
func NewDUID() []byte {
	b := make([]byte, 18)
	rand.Read(b[2:])
	b[1] = 4
	return b
}

// ParseAddress reads an IPv6 address without a zone from a flag or argument.
func ParseAddress(s string) (netip.Addr, error) {
	a, err := typed.Address(s)
	switch {
	case err != nil || !a.Is6():
		return a, fmt.Errorf("%q is not an IPv6 address", s)
	case a.Zone() != "":
		return a, fmt.Errorf("%q: leave out %q, which means something only on one machine", s, "%"+a.Zone())
	}
	return a, nil
}
