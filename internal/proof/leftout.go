package proof

import (
	"net/netip"
	"slices"
)

// MaxLeftOut is the maximum number of prefixes that one proof leaves out.
const MaxLeftOut = 256

// Summarize returns at most MaxLeftOut sorted prefixes that cover all given ones, by making the longest ones shorter. A prefix that is invalid
// or of the other family stands for all addresses. Summarize reorders and overwrites its argument.
func Summarize(prefixes []netip.Prefix, ipv4 bool) []netip.Prefix {
	all := netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	if ipv4 {
		all = netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	}
	for i, p := range prefixes {
		if !p.IsValid() || p.Addr().Is4() != ipv4 {
			return []netip.Prefix{all}
		}
		prefixes[i] = p.Masked()
	}
	slices.SortFunc(prefixes, netip.Prefix.Compare)
	for bits := all.Addr().BitLen(); ; bits-- {
		out := prefixes[:0]
		for _, p := range prefixes {
			p, _ = p.Addr().Prefix(min(p.Bits(), bits))
			if len(out) == 0 || !out[len(out)-1].Overlaps(p) { // else it lies within the one before
				out = append(out, p)
			}
		}
		if prefixes = out; len(out) <= MaxLeftOut {
			return out
		}
	}
}

// Overlaps reports whether p overlaps a prefix of a list that Summarize has returned.
func Overlaps(list []netip.Prefix, p netip.Prefix) bool {
	_, found := slices.BinarySearchFunc(list, p, func(x, p netip.Prefix) int {
		if x.Overlaps(p) {
			return 0
		}
		return x.Addr().Compare(p.Addr())
	})
	return found
}
