package binding

import (
	"fmt"
	"net/netip"
)

// Family is the address family of a binding, a link or a source: IPv6 or IPv4.
//
// An IPv4 address is always a netip.Addr for which Is4 is true. An IPv4-mapped IPv6 address belongs to neither family: it cannot be stored,
// and a query for it finds nothing. So no address in a DHCPv6 message leads to an IPv4 lease.
type Family uint8

// The families. The zero value is IPv6.
const (
	IPv6      Family = iota
	IPv4             // see Lease4
	AnyFamily        // both families; for a Query with ByEverything or ByLinkAddress
)

// FamilyOf returns the family of the address of a binding or link.
func FamilyOf(a netip.Addr) Family {
	if a.Is4() {
		return IPv4
	}
	return IPv6
}

// String returns "IPv6", "IPv4" or "any".
func (f Family) String() string {
	switch f {
	case IPv6:
		return "IPv6"
	case IPv4:
		return "IPv4"
	case AnyFamily:
		return "any"
	}
	return fmt.Sprintf("Family(%d)", uint8(f))
}
