package binding

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"net/netip"
	"strings"
)

// AppendRange appends the fewest prefixes that together have the IPv4 addresses from first to last, in order: a range as Link.Pools has it. It
// appends nothing if last is before first, or if one of them is not IPv4.
func AppendRange(dst []netip.Prefix, first, last netip.Addr) []netip.Prefix {
	if !first.Is4() || !last.Is4() {
		return dst
	}
	from, to := first.As4(), last.As4()
	at, end := uint64(binary.BigEndian.Uint32(from[:])), uint64(binary.BigEndian.Uint32(to[:]))+1
	for at < end {
		host := min(bits.TrailingZeros64(at), bits.Len64(end-at)-1)
		binary.BigEndian.PutUint32(from[:], uint32(at))
		dst = append(dst, netip.PrefixFrom(netip.AddrFrom4(from), 32-host))
		at += 1 << host
	}
	return dst
}

// AppendPool appends a pool as people write it: a prefix, or a range of IPv4 addresses such as "192.0.2.10 - 192.0.2.99".
func AppendPool(dst []netip.Prefix, pool string) ([]netip.Prefix, error) {
	from, to, isRange := strings.Cut(pool, "-")
	if !isRange {
		p, err := netip.ParsePrefix(pool)
		if err != nil {
			return dst, err
		}
		return append(dst, p), nil
	}
	first, _ := netip.ParseAddr(strings.TrimSpace(from))
	last, _ := netip.ParseAddr(strings.TrimSpace(to))
	if !first.Is4() || !last.Is4() || last.Less(first) {
		return dst, fmt.Errorf("pool %q is no range of IPv4 addresses such as 192.0.2.10-192.0.2.99", pool)
	}
	return AppendRange(dst, first, last), nil
}

// FormatPools writes the sorted pools of a link as AppendPool reads them. IPv4 prefixes that touch or overlap become one range.
func FormatPools(pools []netip.Prefix) (list []string) {
	for i := 0; i < len(pools); {
		if !pools[i].Addr().Is4() {
			list, i = append(list, pools[i].String()), i+1
			continue
		}
		first, last := pools[i].Addr(), lastAddress(pools[i])
		for i++; i < len(pools) && pools[i].Addr().Prev().Compare(last) <= 0; i++ {
			if end := lastAddress(pools[i]); last.Less(end) {
				last = end
			}
		}
		list = append(list, first.String()+"-"+last.String())
	}
	return list
}

func lastAddress(p netip.Prefix) netip.Addr {
	a := p.Addr().As4()
	binary.BigEndian.PutUint32(a[:], binary.BigEndian.Uint32(a[:])|math.MaxUint32>>p.Bits())
	return netip.AddrFrom4(a)
}

// Vacancy is what the cluster knows of an IPv4 address that has no lease in force (RFC 4388 6.4).
type Vacancy uint8

// The cases of an address without a lease.
const (
	InDoubt  Vacancy = iota // a server may have leased it, and the cluster would not know: there is no answer
	Unpooled                // it is in no pool, and may be a static address: DHCPLEASEUNKNOWN
	Free                    // it is in a pool, and its server has not leased it: DHCPLEASEUNASSIGNED
)

// Pool is addresses that a DHCPv4 server leases on a link.
type Pool struct {
	Link   LinkID
	Prefix netip.Prefix
}

// View4 is a View that knows what DHCPv4 leasequery needs for a negative answer. In its methods, now is cluster time.
type View4 interface {
	View
	// Stated4 reports whether an IPv4 source has ended a full statement. Until then the cluster cannot say that a client has no lease.
	Stated4() bool
	// Vacancy returns what is known of an IPv4 address, if it has no lease in force.
	Vacancy(a netip.Addr, now Time) Vacancy
	// AppendPools appends the addresses whose Vacancy is Free, whether they have a lease or not: sorted by address, and each once.
	AppendPools(dst []Pool, now Time) []Pool
}
