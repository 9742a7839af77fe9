package link

import (
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// extent holds the fields Pools and Complete of a link definition; see binding.Link.
type extent struct {
	pools    []netip.Prefix // sorted
	complete bool
}

func (x extent) equal(y extent) bool {
	return x.complete == y.complete && slices.Equal(x.pools, y.pools)
}

// PreferProof enables the rule of format level 6 for choosing the link of a binding. Home then prefers the binding's address, relay and
// pool to the link name that the source sends. From then on, the table also stores the pools of link definitions. PreferProof also requests
// a check of the link of every stored binding: see Review.
func (t *Table) PreferProof() {
	if !t.proven {
		t.proven, t.homes = true, nil
		t.ReviewAgain()
	}
}

// proof returns the configured link that the binding's address, relay or pool points to, or 0 if there is none. If several links fit, it
// prefers the link that the source names.
func (t *Table) proof(f Facts, named binding.LinkID) binding.LinkID {
	if !f.Delegated {
		t.fit = t.configured.holders(t.fit[:0], keyOf(f.Prefix))
		return choose(t.fit, named)
	}
	if t.provesNamed(f, named) {
		return named
	}
	t.pooled = t.pools.holders(t.pooled[:0], keyOf(f.Prefix))
	t.fit = t.fit[:0]
	if f.LinkAddress.IsValid() {
		k := addrKey(f.LinkAddress)
		t.fit = t.configured.holders(t.fit, k)
		listing, _ := t.links.relays.get(k)
		t.fit = append(t.fit, listing...)
	}
	switch len(t.fit) {
	case 0:
		return choose(t.pooled, named)
	case 1:
		return t.fit[0]
	}
	// The relay serves several links, so the pool decides.
	both := t.pooled[:0]
	for _, id := range t.pooled {
		if slices.Contains(t.fit, id) {
			both = append(both, id)
		}
	}
	if len(both) > 0 {
		return choose(both, named)
	}
	return choose(t.fit, named)
}

// provesNamed reports whether the named link lists the relay of a delegated prefix, and no pool points to another link. Then proof can skip
// the other links of this relay, of which there may be thousands.
func (t *Table) provesNamed(f Facts, named binding.LinkID) bool {
	if _, lists := slices.BinarySearchFunc(t.links.Relays(named), f.LinkAddress, netip.Addr.Compare); !lists {
		return false
	}
	_, _, pooled := t.pool.longest(keyOf(f.Prefix))
	return !pooled || slices.ContainsFunc(t.links.record(named).set.pools, func(p netip.Prefix) bool {
		return p.Bits() <= f.Prefix.Bits() && p.Contains(f.Prefix.Addr())
	})
}

// choose returns named if it is in links, else the first link, or 0 if links is empty.
func choose(links []binding.LinkID, named binding.LinkID) binding.LinkID {
	switch {
	case len(links) == 0:
		return 0
	case slices.Contains(links, named):
		return named
	}
	return links[0]
}

// disproved reports whether the link name of a binding is out of date, given that no configured link fits the binding. See
// binding.Link.Complete.
func (m meaning) disproved(f Facts) bool {
	return m.complete && (!f.Delegated || f.LinkAddress.IsValid())
}

// Having returns all links that have exactly this prefix, in no particular order.
func (t *Table) Having(p netip.Prefix) []binding.LinkID {
	return append(slices.Clone(t.configured.claimants(keyOf(p))), t.others.claimants(keyOf(p))...)
}

// holders appends to dst the links of the table that have a prefix which holds all of k, longest prefix first, then by canonical prefix
// set.
func (c *claims) holders(dst []binding.LinkID, k prefixKey) []binding.LinkID {
	for _, length := range c.winners.longer[k.family] {
		if length <= k.bits {
			dst = append(dst, c.claimants(k.cut(length))...)
		}
	}
	return dst
}
