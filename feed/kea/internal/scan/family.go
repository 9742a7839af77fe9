package scan

import (
	"net/netip"
	"strings"
	"sync/atomic"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Family is the address family of one of Kea's two servers. The zero value means unknown; Kea then gets the commands of the DHCPv6 server.
type Family ingestv1.Family

// Kea's servers.
const (
	IPv6 = Family(ingestv1.Family_FAMILY_IPV6)
	IPv4 = Family(ingestv1.Family_FAMILY_IPV4)
)

// Other returns the family of Kea's other server.
func (f Family) Other() Family {
	if f == IPv4 {
		return IPv6
	}
	return IPv4
}

var to4 = strings.NewReplacer("lease6-", "lease4-", "leases6", "leases4", "hcp6", "hcp4", "subnet6", "subnet4", "pkt6-", "pkt4-", "v6-allocation", "v4-allocation",
	"-nas", "-addresses",
	"IPv6", "IPv4", "DHCPv6", "DHCPv4")

// Spell converts a command, key, statistic or sentence from its form for the DHCPv6 server to that for this family.
func (f Family) Spell(text string) string {
	if f == IPv4 {
		return to4.Replace(text)
	}
	return text
}

// ParseAddr reads an address of this family from a text of Kea.
func (f Family) ParseAddr(text []byte) (netip.Addr, bool) {
	if f != IPv4 {
		return ParseAddr(text)
	}
	if len(text) > len("255.255.255.255") {
		return netip.Addr{}, false
	}
	a, ok := parseAnyAddr(text)
	return a, ok && a.Is4()
}

// SourceFamily is the family of a source. The first input that learns it sets it, and the others then refuse data of the other server. It is safe
// for concurrent use.
type SourceFamily struct{ value atomic.Int32 }

// Get returns the family; 0 while it is not known.
func (s *SourceFamily) Get() Family { return Family(s.value.Load()) }

// Set sets the family, whatever it was.
func (s *SourceFamily) Set(f Family) { s.value.Store(int32(f)) }

// Claim sets the family if it is not known, and reports whether it is f now.
func (s *SourceFamily) Claim(f Family) bool {
	return s.value.CompareAndSwap(0, int32(f)) || s.Get() == f
}
