package serverconf

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Subnets collects the IPv4 subnets, ranges and fixed addresses of a configuration, in any order.
type Subnets struct {
	Prefixes []netip.Prefix
	Ranges   []Range
	Fixed    []netip.Addr // addresses that the server assigns without a lease
	Skipped  []error      // why parts of the configuration are not used

	names map[netip.Prefix]names
}

type names struct{ title, network string }

// Add adds a subnet with its name and that of its shared network; both may be empty. If a subnet comes twice, its first names count.
func (s *Subnets) Add(p netip.Prefix, title, network string) {
	if s.Prefixes = append(s.Prefixes, p); s.names == nil {
		s.names = map[netip.Prefix]names{}
	}
	s.names[p] = cmp.Or(s.names[p], names{Name(title), Name(network)})
}

// Name truncates a name to the length that a link can store, so that a long name does not make the link invalid.
func Name(name string) string {
	return strings.ToValidUTF8(name[:min(len(name), binding.MaxLinkName)], "")
}

// Links returns a link for each subnet, labelled "subnet PREFIX". Its pools are the ranges that begin in it, without the fixed addresses.
func (s *Subnets) Links() (links []binding.Link) {
	ranges := map[netip.Prefix][]Range{}
	for _, p := range s.Prefixes {
		ranges[p] = nil
	}
	slices.SortFunc(s.Fixed, netip.Addr.Compare)
	for _, r := range s.Ranges {
		for bits := r.First.BitLen(); bits >= 0; bits-- {
			p := netip.PrefixFrom(r.First, bits).Masked()
			if before, is := ranges[p]; is {
				ranges[p] = s.appendUnfixed(before, r)
				break
			}
		}
	}
	slices.SortFunc(s.Prefixes, netip.Prefix.Compare)
	for _, p := range slices.Compact(slices.Clone(s.Prefixes)) {
		pools, leftOut := Pools(p, ranges[p])
		if leftOut > 0 {
			s.Skipped = append(s.Skipped, fmt.Errorf("subnet %v has too many ranges: the free addresses of the %d smallest parts are reported as unknown", p, leftOut))
		}
		links = append(links, binding.Link{Label: "subnet " + p.String(), Prefixes: []netip.Prefix{p}, Pools: pools,
			Title: s.names[p].title, SharedNetwork: s.names[p].network})
	}
	return links
}

// appendUnfixed appends the range r to dst, without the fixed addresses. Each fixed address inside r splits the range.
func (s *Subnets) appendUnfixed(dst []Range, r Range) []Range {
	i, _ := slices.BinarySearchFunc(s.Fixed, r.First, netip.Addr.Compare)
	for ; i < len(s.Fixed) && s.Fixed[i].Compare(r.Last) <= 0; i++ {
		if r.First.Less(s.Fixed[i]) {
			dst = append(dst, Range{First: r.First, Last: s.Fixed[i].Prev()})
		}
		if s.Fixed[i] == r.Last {
			return dst
		}
		r.First = s.Fixed[i].Next()
	}
	return append(dst, r)
}
