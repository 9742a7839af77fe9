package serverconf

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// These texts are for warnings. Each describes the effect of skipping one part of a configuration: a subnet, a prefix pool or an address range.
const (
	NoLink       = "queries by link-address miss its leases"
	NoPrefixPool = "its prefixes are not counted, and those without relay data may be on no link"
	NoRange      = "its addresses do not count as free"
)

// Fit removes from a link the parts that the cluster would refuse, so that the rest of the link can be stored. Each returned error names a removed
// part, and the effect. If nothing of the link can be stored, ok is false.
func Fit(l *binding.Link) (skipped []error, ok bool) {
	limit := func(has, most int, what, effect string) int {
		if has > most {
			l.Complete = false // the remaining parts no longer cover every lease
			skipped = append(skipped, fmt.Errorf("%s has %d %s, and the limit is %d: %s (split it)", l.Label, has, what, most, effect))
		}
		return min(has, most)
	}
	slices.SortFunc(l.Pools, netip.Prefix.Compare)
	l.Pools, l.AddressPools = slices.Compact(l.Pools), binding.MergeRanges(l.AddressPools)
	const others = "queries by link-address may miss the leases of the others"
	l.Prefixes = l.Prefixes[:limit(len(l.Prefixes), binding.MaxLinkPrefixes, "prefixes", others)]
	l.Names = l.Names[:limit(len(l.Names), binding.MaxLinkNames, "subnet ids", others)]
	l.Relays = l.Relays[:limit(len(l.Relays), binding.MaxLinkRelays, "relay addresses", "a query by one of the highest addresses may miss leases")]
	l.Pools = l.Pools[:limit(len(l.Pools), binding.MaxLinkPools, "pools of delegated prefixes", "the others are not counted, and their prefixes without relay data may be on no link")]
	if n := len(l.AddressPools); limit(n, binding.MaxLinkPools, "pools of addresses", "its free addresses are not counted") < n {
		l.AddressPools = nil // drop all ranges: with only some of them, the link would seem full too early
	}
	if err := l.Validate(); err != nil {
		return []error{fmt.Errorf("%.80s is skipped, so %s: %w", l.Label, NoLink, err)}, false
	}
	return skipped, true
}
