package link

import (
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// prefixLinks finds the link that has a prefix. Where several have it, the one with the lowest canonical prefix set wins.
type prefixLinks struct {
	prefixMap[binding.LinkID]

	contested prefixMap[linkList] // every link that has a prefix of several, winner first
}

// appendHaving appends to dst every link that has exactly the prefix p.
func (l *prefixLinks) appendHaving(dst []binding.LinkID, p prefixKey) []binding.LinkID {
	if all, several := l.contested.get(p); several {
		return append(dst, all...)
	}
	if only, ok := l.get(p); ok {
		return append(dst, only)
	}
	return dst
}

// claims changes which links have a prefix.
type claims struct {
	winners *prefixLinks
	one     [1]binding.LinkID // room for claimants
}

func newClaims(winners *prefixLinks) claims {
	*winners = prefixLinks{newPrefixMap[binding.LinkID](), newPrefixMap[linkList]()}
	return claims{winners: winners}
}

// claimants is every link of the table that has exactly this prefix, winner first. It is valid until the next change.
func (c *claims) claimants(k prefixKey) []binding.LinkID {
	winner, taken := c.winners.get(k)
	if !taken {
		return nil
	}
	if all, several := c.winners.contested.get(k); several {
		return all
	}
	c.one[0] = winner
	return c.one[:]
}

// claim records that the link has the prefix p, and reports whether lookups by p now find this link.
func (t *Table) claim(c *claims, p netip.Prefix, id binding.LinkID) bool {
	k := keyOf(p)
	if all := c.claimants(k); len(all) > 0 {
		at, _ := slices.BinarySearchFunc(all, id, t.links.compare)
		c.winners.contested.set(k, slices.Insert(slices.Clone(all), at, id), t.epoch)
		if at > 0 {
			return false
		}
	}
	c.winners.set(k, id, t.epoch)
	return true
}

// yield records that the link no longer has the prefix p, and reports whether lookups by p found this link.
func (t *Table) yield(c *claims, p netip.Prefix, id binding.LinkID) bool {
	k := keyOf(p)
	all, several := c.winners.contested.get(k)
	if !several {
		c.winners.remove(k, t.epoch)
		return true
	}
	won := all[0] == id
	all = slices.DeleteFunc(slices.Clone(all), func(x binding.LinkID) bool { return x == id })
	if len(all) > 1 {
		c.winners.contested.set(k, all, t.epoch)
	} else {
		c.winners.contested.remove(k, t.epoch)
	}
	if won {
		c.winners.set(k, all[0], t.epoch)
	}
	return won
}
