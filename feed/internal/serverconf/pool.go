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

// Range is the addresses from First to Last.
type Range = binding.Range

// ParseRange reads "192.0.2.10 - 192.0.2.99", with or without the spaces, a prefix, or one address.
func ParseRange(text string) (Range, error) {
	if p, err := typed.Prefix(strings.ReplaceAll(text, " ", "")); err == nil && p.Addr().Is4() {
		return binding.RangeOf(p), nil
	}
	from, to, two := strings.Cut(text, "-")
	if !two {
		to = from
	}
	first, _ := typed.Address(from) // an invalid address fails the check for IPv4 below
	last, _ := typed.Address(to)
	if !first.Is4() || !last.Is4() || last.Less(first) || strings.Contains(text, ":") {
		return Range{}, fmt.Errorf("%.60q is neither an IPv4 prefix nor a range such as 192.0.2.10-192.0.2.99", text)
	}
	return Range{First: first, Last: last}, nil
}

// Pools returns the fewest prefixes that have the addresses of the ranges within a subnet, in order, for Link.Pools. If there are more than
// binding.MaxLinkPools, Pools drops the smallest prefixes, and returns their number in leftOut. That is safe: their free addresses are only reported as
// unknown.
func Pools(subnet netip.Prefix, ranges []Range) (pools []netip.Prefix, leftOut int) {
	all := binding.RangeOf(subnet)
	for _, r := range binding.MergeRanges(ranges) {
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
