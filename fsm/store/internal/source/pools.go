package source

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// AppendPools appends the IPv4 pools of all sources to dst. The appended pools are sorted by address, and do not overlap. AppendPools implements proof.Judge.
func (v *View) AppendPools(dst []binding.Pool) []binding.Pool {
	from := len(dst)
	for id := range v.Links.All() {
		for _, server := range v.Links.Servers(id) {
			dst = appendWithin(dst, id, server.Pools, v.Links.Prefixes(id))
		}
	}
	slices.SortFunc(dst[from:], func(x, y binding.Pool) int {
		return cmp.Or(x.Prefix.Addr().Compare(y.Prefix.Addr()), x.Prefix.Bits()-y.Prefix.Bits(), cmp.Compare(x.Link, y.Link))
	})
	out := dst[:from]
	for _, p := range dst[from:] {
		if len(out) == from || !out[len(out)-1].Prefix.Overlaps(p.Prefix) { // skip a pool that lies within the previous pool
			out = append(out, p)
		}
	}
	return out
}

// appendWithin appends to dst the parts of a link's pools that lie within the link's prefixes.
func appendWithin(dst []binding.Pool, id binding.LinkID, pools, prefixes []netip.Prefix) []binding.Pool {
	for _, pool := range pools {
		for _, p := range prefixes {
			if !p.Overlaps(pool) {
				continue
			}
			if p.Bits() < pool.Bits() {
				p = pool
			}
			dst = append(dst, binding.Pool{Link: id, Prefix: p})
		}
	}
	return dst
}
