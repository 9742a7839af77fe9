package typed

import (
	"fmt"
	"net/netip"
	"strings"
)

// Address reads an IP address. It may be in brackets, or have /32 or /128 behind it. Leading zeros are decimal, and an IPv4-mapped address
// gives the IPv4 address. A zone is kept.
func Address(s string) (netip.Addr, error) {
	if !strings.Contains(s, "/") {
		a, err := bareAddress(s)
		return a.Unmap(), err
	}
	p, err := Prefix(s)
	if err == nil && !p.IsSingleIP() {
		return netip.Addr{}, fmt.Errorf("%.60q is not an address alone: write %v", s, p.Addr())
	}
	return p.Addr(), err
}

// Prefix reads ADDRESS/LENGTH, with the address in the forms of Address but without a zone. It keeps the bits behind the length.
func Prefix(s string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(s)
	if err != nil {
		address, length, _ := strings.Cut(Trim(s), "/")
		a, _ := bareAddress(address)
		if p, _ = netip.ParsePrefix(a.String() + "/" + Decimal(length)); !p.IsValid() {
			return p, err
		}
	}
	const mappedBits = 96
	if !p.Addr().Is4In6() {
		return p, nil
	}
	if p.Bits() < mappedBits {
		return netip.Prefix{}, fmt.Errorf("%.60q is IPv4-mapped, but shorter than /%d: write it as an IPv4 prefix", s, mappedBits)
	}
	return netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-mappedBits), nil
}

// AddressOrPrefix is Prefix, but also takes an address without a zone, as a /32 or /128.
func AddressOrPrefix(s string) (netip.Prefix, error) {
	if strings.Contains(s, "/") {
		return Prefix(s)
	}
	a, err := Address(s)
	if a.Zone() != "" {
		return netip.Prefix{}, fmt.Errorf("%.60q has a zone", s)
	}
	return netip.PrefixFrom(a, a.BitLen()), err
}

func bareAddress(s string) (netip.Addr, error) {
	if s = Trim(s); strings.HasPrefix(s, "[") && strings.HasSuffix(s, "]") {
		s = s[1 : len(s)-1]
	}
	a, err := netip.ParseAddr(s)
	if err == nil {
		return a, nil
	}
	dotted := strings.LastIndexByte(s, ':') + 1
	octets := strings.SplitN(s[dotted:], ".", 4)
	for i, o := range octets {
		if len(o) <= len("255") { // longer groups are hex, as in 0003.0001.0200.0001
			octets[i] = Decimal(o)
		}
	}
	if a, _ = netip.ParseAddr(s[:dotted] + strings.Join(octets, ".")); a.IsValid() {
		return a, nil
	}
	return a, err
}
