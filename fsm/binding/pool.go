package binding

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"net/netip"
	"strings"
)

// AppendRange converts an inclusive range of IPv4 addresses into the shortest list of prefixes, the form that Link.Pools needs. It appends
// the prefixes to dst in order. It appends nothing if the range is reversed, or if either address is not IPv4.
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

// AppendPool parses a pool and appends its prefixes to dst. The pool is a prefix, or a range of IPv4 addresses such as "192.0.2.10 -
// 192.0.2.99".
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

// FormatPools formats the sorted pools of a link in the syntax of AppendPool. Adjacent or overlapping IPv4 prefixes become one range.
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

// Vacancy is the status of an IPv4 address that has no active lease. It decides the answer to a query for the address (RFC 4388 6.4).
type Vacancy uint8

// The cases of an address without a lease.
const (
	InDoubt  Vacancy = iota // a server may have a lease for the address that the cluster does not know; no answer is sent
	Unpooled                // the address is in no pool, and may be static: DHCPLEASEUNKNOWN
	Free                    // the address is in a pool, and its server has not leased it: DHCPLEASEUNASSIGNED
)

// Pool is a block of addresses that a DHCPv4 server leases on a link.
type Pool struct {
	Link   LinkID
	Prefix netip.Prefix
}
