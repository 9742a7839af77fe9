package udp

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

const (
	// usualCost is about what an ordinary query takes.
	usualCost = 10 * time.Microsecond
	// costly is the time from which a query is charged to its sender. So ordinary queries touch no table, and the answerer's own time bounds
	// how many accounts there are.
	costly = 200 * time.Microsecond
	// halfLife is the time in which half of an account is forgiven.
	halfLife = time.Second
)

// accounts says how much of one answerer's time each sender has taken lately. The work of a query has no bound, because only all leases of a key
// tell which is the newest, or that there is none. So it counts against its sender.
type accounts struct {
	spent  map[netip.Addr]time.Duration
	halved time.Time
	ahead  map[netip.Addr]time.Duration // memory of order
}

func newAccounts() accounts {
	return accounts{spent: map[netip.Addr]time.Duration{}, ahead: map[netip.Addr]time.Duration{}}
}

// charge records what a query has taken.
func (c *accounts) charge(sender netip.Addr, took time.Duration, now time.Time) {
	if took >= costly {
		c.forgive(now)
		c.spent[sender] += took
	}
}

func (c *accounts) forgive(now time.Time) {
	halves := now.Sub(c.halved) / halfLife
	if halves <= 0 {
		return
	}
	c.halved = now
	for sender, spent := range c.spent {
		if c.spent[sender] = spent >> halves; spent>>halves == 0 {
			delete(c.spent, sender)
		}
	}
}

// order puts first the queries whose senders have taken least. Equal senders take turns, and the queries of one keep their order.
func (c *accounts) order(queries []query, now time.Time) {
	c.forgive(now)
	clear(c.ahead)
	for i := range queries {
		q := &queries[i]
		ahead := c.ahead[q.from.Addr]
		q.rank, c.ahead[q.from.Addr] = c.spent[q.from.Addr]+ahead, ahead+usualCost
	}
	slices.SortFunc(queries, func(a, b query) int { return cmp.Or(cmp.Compare(a.rank, b.rank), a.arrived.Compare(b.arrived)) })
}
