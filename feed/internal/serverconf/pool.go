package serverconf

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
)

// Range is the IPv4 addresses from First to Last.
type Range struct{ First, Last netip.Addr }

// ParseRange reads "192.0.2.10 - 192.0.2.99", with or without the spaces, a prefix, or one address.
func ParseRange(text string) (Range, error) {
	if p, err := typed.Prefix(strings.ReplaceAll(text, " ", "")); err == nil && p.Addr().Is4() {
		return rangeOf(p), nil
	}
	from, to, two := strings.Cut(text, "-")
	if !two {
		to = from
	}
	first, _ := typed.Address(from) // what is no address is not IPv4
	last, _ := typed.Address(to)
	if !first.Is4() || !last.Is4() || last.Less(first) || strings.Contains(text, ":") {
		return Range{}, fmt.Errorf("%.60q is neither an IPv4 prefix nor a range such as 192.0.2.10-192.0.2.99", text)
	}
	return Range{first, last}, nil
}

func rangeOf(p netip.Prefix) Range {
	last := p.Addr().As4()
	for bit := p.Bits(); bit < 32; bit++ {
		last[bit/8] |= 0x80 >> (bit % 8)
	}
	return Range{p.Masked().Addr(), netip.AddrFrom4(last)}
}

// Pools returns the fewest prefixes that have the addresses of the ranges within a subnet, in order, for Link.Pools. If a link cannot have so
// many, it leaves out the smallest, and says how many. That is safe: their free addresses are only reported as unknown.
func Pools(subnet netip.Prefix, ranges []Range) (pools []netip.Prefix, leftOut int) {
	all := rangeOf(subnet)
	ranges = slices.SortedFunc(slices.Values(ranges), func(a, b Range) int { return a.First.Compare(b.First) })
	for i := 0; i < len(ranges); {
		r := ranges[i]
		for i++; i < len(ranges) && (ranges[i].First.Compare(r.Last) <= 0 || ranges[i].First == r.Last.Next()); i++ {
			r.Last = slices.MaxFunc([]netip.Addr{r.Last, ranges[i].Last}, netip.Addr.Compare)
		}
		if r.First.Less(all.First) {
			r.First = all.First
		}
		if all.Last.Less(r.Last) {
			r.Last = all.Last
		}
		pools = binding.AppendRange(pools, r.First, r.Last)
	}
	if leftOut = max(0, len(pools)-binding.MaxLinkPools); leftOut > 0 {
		slices.SortStableFunc(pools, func(a, b netip.Prefix) int { return cmp.Compare(a.Bits(), b.Bits()) })
		pools = pools[:binding.MaxLinkPools]
		slices.SortFunc(pools, func(a, b netip.Prefix) int { return a.Addr().Compare(b.Addr()) })
	}
	return pools, leftOut
}
