package store

import (
	"net/netip"
	"slices"
)

// PoolOverlap names another source that has addresses of a source's IPv4 pools in a pool, too.
type PoolOverlap struct {
	Source string
	Pool   netip.Prefix // the lowest block of addresses that both have
}

// PoolOverlaps returns, for each source, the other sources whose IPv4 pools overlap its own. It reads all links.
func (v *View) PoolOverlaps() map[string][]PoolOverlap {
	var pools []PoolOverlap
	for id := range v.sources.Links.All() {
		for _, server := range v.sources.Links.Servers(id) {
			for _, p := range server.Pools {
				pools = append(pools, PoolOverlap{server.Source, p})
			}
		}
	}
	slices.SortStableFunc(pools, func(x, y PoolOverlap) int { return x.Pool.Compare(y.Pool) })
	out := map[string][]PoolOverlap{}
	add := func(source string, o PoolOverlap) {
		if source != o.Source && !slices.ContainsFunc(out[source], func(x PoolOverlap) bool { return x.Source == o.Source }) {
			out[source] = append(out[source], o)
		}
	}
	var around []PoolOverlap // the pools that contain the next one
	for _, p := range slices.Compact(pools) {
		around = slices.DeleteFunc(around, func(x PoolOverlap) bool { return !x.Pool.Overlaps(p.Pool) })
		for _, x := range around {
			add(x.Source, p)
			add(p.Source, PoolOverlap{x.Source, p.Pool})
		}
		around = append(around, p)
	}
	return out
}
