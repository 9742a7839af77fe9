package binding

import (
	"encoding/binary"
	"math"
	"math/bits"
	"net/netip"
	"slices"
)

// Range is the addresses from First to Last.
type Range struct{ First, Last netip.Addr }

// Is6 reports whether the range has at least one address, and both ends are IPv6 addresses.
func (r Range) Is6() bool {
	return r.First.Unmap().Is6() && r.Last.Unmap().Is6() && !r.Last.Less(r.First)
}

// RangeOf returns the addresses of a prefix.
func RangeOf(p netip.Prefix) Range {
	b := p.Addr().AsSlice()
	for bit := p.Bits(); bit < 8*len(b); bit++ {
		b[bit/8] |= 0x80 >> (bit % 8)
	}
	last, _ := netip.AddrFromSlice(b)
	return Range{First: p.Masked().Addr(), Last: last}
}

// MergeRanges returns the fewest ranges that have the same addresses, sorted.
func MergeRanges(ranges []Range) (out []Range) {
	if len(ranges) == 0 {
		return nil
	}
	for _, r := range slices.SortedFunc(slices.Values(ranges), func(a, b Range) int { return a.First.Compare(b.First) }) {
		if n := len(out) - 1; n < 0 || out[n].Last.Less(r.First.Prev()) {
			out = append(out, r)
		} else if out[n].Last.Less(r.Last) {
			out[n].Last = r.Last
		}
	}
	return out
}

// InRanges reports whether a result of MergeRanges has the address.
func InRanges(merged []Range, a netip.Addr) bool {
	i, _ := slices.BinarySearchFunc(merged, a, func(r Range, a netip.Addr) int { return r.Last.Compare(a) })
	return i < len(merged) && !a.Less(merged[i].First)
}

// SizeOfRanges returns how many addresses a result of MergeRanges has.
func SizeOfRanges(merged []Range) (n float64) {
	for _, r := range merged {
		first, last := r.First.As16(), r.Last.As16()
		low, borrow := bits.Sub64(binary.BigEndian.Uint64(last[8:]), binary.BigEndian.Uint64(first[8:]), 0)
		n += math.Ldexp(float64(binary.BigEndian.Uint64(last[:])-binary.BigEndian.Uint64(first[:])-borrow), 64) + float64(low) + 1
	}
	return n
}

// FormatRanges returns each range as FIRST-LAST.
func FormatRanges(ranges []Range) (out []string) {
	for _, r := range ranges {
		out = append(out, r.First.String()+"-"+r.Last.String())
	}
	return out
}
