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

// proof returns the configured link that the binding's address, relay or pool points to, or 0 if there is none. If several links fit, it
// prefers the link that the source names.
func (t *Table) proof(f Facts, named binding.LinkID) binding.LinkID {
	if !f.Delegated {
		t.fit = t.configured.holders(t.fit[:0], keyOf(f.Prefix))
		return t.links.choose(t.fit, named)
	}
	if t.provesNamed(f, named) {
		return named
	}
	t.pooled = t.pools.holders(t.pooled[:0], keyOf(f.Prefix))
	t.fit = t.fit[:0]
	if f.LinkAddress.IsValid() {
		k := addrKey(f.LinkAddress)
		t.fit = t.configured.holders(t.fit, k)
		if listing, ok := t.links.relays.get(k); ok {
			t.fit = append(t.fit, *listing)
		}
	}
	l := &t.links
	switch {
	case len(t.fit) == 0:
		return l.choose(t.pooled, named)
	case l.inAny(t.fit, named) && l.inAny(t.pooled, named):
		return named
	}
	// The relay may serve several links, so the pool decides.
	for i := range t.pooled {
		var first binding.LinkID
		for j := range t.fit {
			if id := l.firstCommon(&t.pooled[i], &t.fit[j]); id != 0 && (first == 0 || l.compare(id, first) < 0) {
				first = id
			}
		}
		if first != 0 {
			return first
		}
	}
	return l.choose(t.fit, named)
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

// choose returns named if it is in one of the lists, else the first link, or 0 if there is no list.
func (l *Links) choose(lists []linkList, named binding.LinkID) binding.LinkID {
	switch {
	case len(lists) == 0:
		return 0
	case l.inAny(lists, named):
		return named
	}
	return lists[0].first()
}

func (l *Links) inAny(lists []linkList, id binding.LinkID) bool {
	for i := range lists {
		if l.has(&lists[i], id) {
			return true
		}
	}
	return false
}

// firstCommon returns the first link that is in both lists, or 0. Each list skips ahead to the other, so the shorter one bounds the work.
func (l *Links) firstCommon(a, b *linkList) binding.LinkID {
	id := a.first()
	for id != 0 {
		next := b.from(id, l.compare)
		if next == id {
			break
		}
		id, a, b = next, b, a
	}
	return id
}

// disproved reports whether the link name of a binding is out of date, given that no configured link fits the binding. See
// binding.Link.Complete.
func (m meaning) disproved(f Facts) bool {
	return m.complete && (!f.Delegated || f.LinkAddress.IsValid())
}

// Having returns all links that have exactly this prefix, in no particular order.
func (t *Table) Having(p netip.Prefix) []binding.LinkID {
	return t.links.others.appendHaving(t.links.configured.appendHaving(nil, keyOf(p)), keyOf(p))
}

// holders appends to dst the links of each prefix that holds all of k, longest prefix first.
func (c *claims) holders(dst []linkList, k prefixKey) []linkList {
	for _, length := range c.winners.longer[k.family] {
		if length > k.bits {
			continue
		}
		if links := c.claimants(k.cut(length)); links != nil {
			dst = append(dst, *links)
		}
	}
	return dst
}
