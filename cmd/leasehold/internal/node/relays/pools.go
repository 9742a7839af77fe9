package relays

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// maxFullest is the maximum number of pools in a summary. It also limits the number of metric series.
const maxFullest = 100

type sharedNetwork struct{ source, name string }

// poolUse returns the use of each kind of pool that a link has, the fullest first.
func (c *census) poolUse(id binding.LinkID) []*adminv1.PoolCount {
	if !c.table.Configured(id) {
		return nil
	}
	var use []*adminv1.PoolCount
	switch source, name := c.table.SharedNetwork(id); {
	case !c.table.Prefixes(id)[0].Addr().Is4():
		use = append(use, c.addressUse(c.table.Name(id), id), c.prefixUse(id))
	case name != "":
		use = append(use, c.shared[sharedNetwork{source, name}])
	default:
		use = append(use, c.addressUse(c.table.Name(id), id))
	}
	use = slices.DeleteFunc(use, func(p *adminv1.PoolCount) bool { return p == nil })
	slices.SortFunc(use, fullerFirst)
	return use
}

func fullerFirst(a, b *adminv1.PoolCount) int {
	return cmp.Or(cmp.Compare(b.GetUsed(), a.GetUsed()), cmp.Compare(a.GetPrefix(), b.GetPrefix()), cmp.Compare(a.GetKind(), b.GetKind()))
}

// addressUse returns how full the address pools of the given links are, counted together. It returns nil if the links have no address pools.
func (c *census) addressUse(name string, links ...binding.LinkID) *adminv1.PoolCount {
	p, lowest := &adminv1.PoolCount{Name: name, Kind: diagnose.IPv6Addresses}, c.table.Prefixes(links[0])[0]
	var ranges []binding.Range
	for _, id := range links {
		if prefix := c.table.Prefixes(id)[0]; prefix.Addr().Less(lowest.Addr()) {
			lowest = prefix
		}
		if on := c.ofLink(id).links[id]; on != nil {
			p.Leases += on.pooled
		}
		ranges = append(ranges, c.table.AddressPools(id)...)
		for _, pool := range c.table.Pools(id) {
			if pool.Addr().Is4() {
				p.Kind, ranges = diagnose.IPv4Addresses, append(ranges, binding.RangeOf(pool))
			}
		}
	}
	if ranges = binding.MergeRanges(ranges); len(ranges) == 0 {
		return nil
	}
	p.Prefix, p.Size, p.Pools = lowest.String(), binding.SizeOfRanges(ranges), binding.FormatRanges(firstN(ranges, maxListed))
	p.Used = min(float64(p.Leases)/p.Size, 1)
	return p
}

// prefixUse returns the use of a link's pools of delegated prefixes, or nil if it has none. For a pool that several links share, it counts
// the leases of all these links. The cluster does not know which prefix length a pool delegates, so an unused pool is assumed to delegate
// the same length as the others.
func (c *census) prefixUse(id binding.LinkID) *adminv1.PoolCount {
	pools := c.table.Pools(id)
	if len(pools) == 0 {
		return nil
	}
	p := &adminv1.PoolCount{Prefix: c.table.Prefixes(id)[0].String(), Name: c.table.Name(id), Kind: diagnose.Prefixes, Pools: binding.FormatPools(firstN(pools, maxListed))}
	var counted netip.Prefix
	var delegated, unused float64 // shares of all IPv6 addresses
	for _, pool := range pools {
		if counted.Overlaps(pool) { // they are sorted, and those of two servers may overlap
			continue
		}
		counted = pool
		if n := c.pools[pool]; n != nil {
			p.Leases += n.leases
			p.Size += math.Ceil(float64(n.leases) / min(n.used, 1))
			delegated += math.Ldexp(n.used, -pool.Bits())
		} else {
			unused += math.Ldexp(1, -pool.Bits())
		}
	}
	if p.Leases > 0 {
		p.Size += math.Ceil(unused * float64(p.Leases) / delegated)
		p.Used = float64(p.Leases) / p.Size
	}
	return p
}

// countSharedNetworks counts the IPv4 subnets of each shared network together: when one is full, the server uses the next.
func (c *census) countSharedNetworks() {
	members := map[sharedNetwork][]binding.LinkID{}
	for id := range c.table.All() {
		if source, name := c.table.SharedNetwork(id); name != "" {
			n := sharedNetwork{source, name}
			members[n] = append(members[n], id)
		}
	}
	c.shared = make(map[sharedNetwork]*adminv1.PoolCount, len(members))
	for n, links := range members {
		c.shared[n] = c.addressUse(n.name, links...)
	}
}

// findFullest sets c.fullest. Pools that several links share are listed once. If two links have the same first prefix, only one is listed.
func (c *census) findFullest() {
	var all []*adminv1.PoolCount
	for id := range c.table.All() {
		all = append(all, c.poolUse(id)...)
	}
	slices.SortFunc(all, fullerFirst)
	type key struct{ kind, link, pools string }
	seen := map[key]bool{}
	for _, p := range all {
		if len(c.fullest) == maxFullest {
			break
		}
		link, pools := key{kind: p.GetKind(), link: p.GetPrefix()}, key{kind: p.GetKind(), pools: strings.Join(p.GetPools(), " ")}
		if !seen[link] && !seen[pools] {
			seen[link], seen[pools], c.fullest = true, true, append(c.fullest, p)
		}
	}
}
