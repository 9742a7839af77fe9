package link

import (
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// extent is what a definition says beside prefixes, names and relays; see binding.Link.
type extent struct {
	pools    []netip.Prefix // sorted
	complete bool
}

func (x extent) equal(y extent) bool {
	return x.complete == y.complete && slices.Equal(x.pools, y.pools)
}

// PreferProof makes Home ask what a binding proves before it asks for the name that its source gives to the link. From then on
// definitions have pools, and the bindings that are there are to be looked at again: see Review.
func (t *Table) PreferProof() {
	if !t.proven {
		t.proven, t.homes = true, nil
		t.ReviewAgain()
	}
}

// proof is the configured link on which a binding is by its own facts, whatever its source calls it; 0 when they prove nothing.
// Where several links fit, the named one does if it is among them.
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
	// A relay that serves several links: the pool tells which.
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

// provesNamed reports whether a delegated prefix came through a relay that its named link lists, and no pool speaks for another link. Then proof
// need not go through all links of that relay, which may have thousands.
func (t *Table) provesNamed(f Facts, named binding.LinkID) bool {
	if _, lists := slices.BinarySearchFunc(t.links.Relays(named), f.LinkAddress, netip.Addr.Compare); !lists {
		return false
	}
	_, _, pooled := t.pool.longest(keyOf(f.Prefix))
	return !pooled || slices.ContainsFunc(t.links.record(named).set.pools, func(p netip.Prefix) bool {
		return p.Bits() <= f.Prefix.Bits() && p.Contains(f.Prefix.Addr())
	})
}

// choose is, of the links on which a binding fits, the one that its source names, else the first; 0 for none.
func choose(links []binding.LinkID, named binding.LinkID) binding.LinkID {
	switch {
	case len(links) == 0:
		return 0
	case slices.Contains(links, named):
		return named
	}
	return links[0]
}

// disproved reports whether a binding that no configured link holds has the name of its link from before it meant this one.
func (m meaning) disproved(f Facts) bool {
	return m.complete && (!f.Delegated || f.LinkAddress.IsValid())
}

// Having is every link that has exactly this prefix, in no order that matters.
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
