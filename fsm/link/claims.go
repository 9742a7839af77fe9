package link

import (
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// prefixLinks finds the link that has a prefix. Where several have it, the one with the lowest canonical prefix set wins.
type prefixLinks struct {
	prefixMap[binding.LinkID]

	contested prefixMap[*linkList] // every link that has a prefix of several, winner first
}

// appendHaving appends to dst every link that has exactly the prefix p.
func (l *prefixLinks) appendHaving(dst []binding.LinkID, p prefixKey) []binding.LinkID {
	if all, several := l.contested.get(p); several {
		return all.appendTo(dst)
	}
	if only, ok := l.get(p); ok {
		return append(dst, only)
	}
	return dst
}

// claims changes which links have a prefix.
type claims struct {
	winners *prefixLinks
	one     linkList // room for claimants
}

func newClaims(winners *prefixLinks) claims {
	*winners = prefixLinks{newPrefixMap[binding.LinkID](), newPrefixMap[*linkList]()}
	return claims{winners: winners}
}

// claimants is every link of the table that has exactly this prefix, winner first. Its root is valid until the next call.
func (c *claims) claimants(k prefixKey) *linkList {
	winner, taken := c.winners.get(k)
	if !taken {
		return nil
	}
	if all, several := c.winners.contested.get(k); several {
		return all
	}
	c.one = linkList{item: winner, levels: 1}
	return &c.one
}

// claim records that the link has the prefix p.
func (t *Table) claim(c *claims, p netip.Prefix, id binding.LinkID) {
	k := keyOf(p)
	if all := c.claimants(k); all != nil {
		all = all.with(id, t.links.compare)
		c.winners.contested.set(k, all, t.epoch)
		if all.first() != id {
			return
		}
	}
	c.winners.set(k, id, t.epoch)
}

// yield records that the link no longer has the prefix p.
func (t *Table) yield(c *claims, p netip.Prefix, id binding.LinkID) {
	k := keyOf(p)
	all, several := c.winners.contested.get(k)
	if !several {
		c.winners.remove(k, t.epoch)
		return
	}
	won := all.first() == id
	all = all.without(id, t.links.compare)
	if all.height() > 1 {
		c.winners.contested.set(k, all, t.epoch)
	} else {
		c.winners.contested.remove(k, t.epoch)
	}
	if won {
		c.winners.set(k, all.first(), t.epoch)
	}
}
