package table

import (
	"bytes"
	"cmp"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// Apply takes what a server has reported about a client at the time now. asked is the link whose bulk answer has the client, and zero for
// a change of a subscription, which may be about any router's customer. It returns true if the client has a prefix, and nothing shows
// whose customer it is: only a round can find that out.
func (t *Table) Apply(c *requestor.Client, asked netip.Prefix, now time.Time) (nowhere bool) {
	if c.Unreadable {
		t.unread[string(c.DUID)] = true
		return false
	}
	for _, a := range c.Addresses {
		t.applyAddress(c.DUID, a, now)
	}
	found := t.locate(c, asked, now)
	if l := t.links[asked]; l != nil {
		l.shown.add(&found)
	}
	for _, p := range c.Prefixes {
		l, old := found, t.leases[p.Prefix.Masked()]
		l.Prefix, l.Until = p.Prefix.Masked(), until(p.Valid, now)
		same := old != nil && bytes.Equal(old.DUID, c.DUID)
		l.Lifetime = uint32(min(uint64(c.LastTransaction)+uint64(p.Valid), math.MaxUint32))
		if same {
			l.follow(old, c.LastTransaction, p.Valid)
		}
		switch {
		case p.Valid == 0 && (old == nil || !same && old.adopted == nil): // the end of a former client's lease has come late
		case p.Valid == 0 && isOlder(c, old, netip.Prefix{}): // a backup has run out
			t.doubts[l.Prefix], t.dirty[l.Prefix] = doubt{why: whyOlder}, struct{}{}
		case p.Valid == 0:
			t.remove(l.Prefix)
		case c.Flaw != nil && old != nil && old.adopted != nil: // its relay data cannot be read
			t.put(&Lease{Prefix: l.Prefix, Until: l.Until, round: t.round, adopted: old.adopted})
		case old != nil && isOlder(c, old, asked):
			t.applyOlder(&l, old)
		case !l.Link.IsValid(): // it is behind another router
			nowhere = nowhere || len(l.Levels) == 0 && len(c.Addresses) == 0
			t.remove(l.Prefix)
		default:
			t.put(&l)
		}
	}
	return nowhere
}

// follow completes a report with the same client's lease before it. age and valid are the report's, in seconds.
func (l *Lease) follow(old *Lease, age, valid uint32) {
	if overdue(old.Lifetime, age, valid) {
		l.Lifetime, l.Overdue = old.Lifetime, true
	}
	if len(l.Levels) == 0 && !l.Address.IsValid() { // it says nothing of where the client is
		l.Link, l.Levels, l.Address, l.AddressUntil = old.Link, old.Levels, old.Address, old.AddressUntil
	} else if !l.Link.IsValid() && len(l.Levels) > 0 && clientLink(l.Levels) == clientLink(old.Levels) {
		l.Link = old.Link
	}
}

// overdue reports whether a server has moved the end of a lease without a transaction. All times are in seconds. Such a lease is older than
// its valid lifetime, and the two add up to more than before. The slack leaves out the moment that a server needs to end a lease.
func overdue(lifetime, age, valid uint32) bool {
	const slack = 1
	return lifetime > 0 && int64(age) > int64(valid)+slack && int64(age)+int64(valid) > int64(lifetime)+slack
}

// Overdue returns how many leases are overdue.
func (t *Table) Overdue() int { return t.overdue }

// until is when a lifetime in seconds ends. An infinite one (RFC 8415 7.7) ends after 136 years.
func until(valid uint32, now time.Time) time.Time {
	return now.Add(time.Duration(valid) * time.Second)
}

// clientLink is the link-address of the innermost relay that wrote one (RFC 8415 13.1); zero if none did.
func clientLink(levels []Level) netip.Addr {
	for _, l := range slices.Backward(levels) {
		if l.Link.IsGlobalUnicast() {
			return l.Link
		}
	}
	return netip.Addr{}
}

// locate returns what all leases of a client have in common. Its Link is zero if the client is not known to be this router's customer.
func (t *Table) locate(c *requestor.Client, asked netip.Prefix, now time.Time) Lease {
	l := Lease{DUID: bytes.Clone(c.DUID), Link: asked, Transaction: transactionOf(c), round: t.round}
	l.heard = now.Add(-time.Duration(c.LastTransaction) * time.Second)
	for i := 0; c.HasRelay && i < len(c.Relay.Levels); i++ {
		level := Level{Link: c.Relay.Levels[i].Link, Peer: c.Relay.Levels[i].Peer}
		for _, o := range c.Relay.Levels[i].Options {
			if o.Code == dhcpv6.OptionInterfaceID && level.ID == nil {
				level.ID = bytes.Clone(o.Data)
			}
		}
		l.Levels = append(l.Levels, level)
	}
	switch before := &t.previous; {
	case len(l.Levels) > 0:
		inner, _ := longest(t.links, t.lengths, clientLink(l.Levels))
		own, _ := longest(t.links, t.lengths, l.Levels[t.ownLevel(l.Levels)].Link) // then it is reported, whatever its inner link is
		l.Link = cmp.Or(asked, inner, own)
	case len(c.Addresses) == 0 && bytes.Equal(before.DUID, c.DUID) && before.AddressUntil.After(now): // a client that needs several messages
		l.Link, l.Address, l.AddressUntil = cmp.Or(asked, before.Link), before.Address, before.AddressUntil
	}
	for _, a := range c.Addresses {
		if p, _ := longest(t.links, t.lengths, a.Address); len(l.Levels) == 0 && a.Valid > 0 && (p.IsValid() || asked.IsValid()) {
			if l.Link, l.Address, l.AddressUntil = cmp.Or(asked, p), a.Address, until(a.Valid, now); p.IsValid() {
				break
			}
		}
	}
	t.previous = l
	return l
}

// applyAddress follows an address that is the next hop of prefixes: they must not be sent to its next client.
func (t *Table) applyAddress(duid []byte, a requestor.Address, now time.Time) {
	for _, p := range slices.Clone(t.through[a.Address]) {
		l := *t.leases[p]
		switch same := bytes.Equal(l.DUID, duid); {
		case same && a.Valid > 0:
			l.AddressUntil = until(a.Valid, now)
		case same || a.Valid > 0:
			l.Address, l.AddressUntil = netip.Addr{}, time.Time{}
		default:
			continue
		}
		t.put(&l)
	}
}

func (t *Table) put(l *Lease) {
	old := t.leases[l.Prefix]
	moved := t.moved[l.Prefix] || l.adopted == nil && (old == nil || t.hasMoved(old, l))
	t.remove(l.Prefix)
	t.leases[l.Prefix], t.dirty[l.Prefix], t.moved[l.Prefix] = l, struct{}{}, moved
	t.leaseTree.Insert(l.Prefix)
	t.version++
	if l.Overdue {
		t.overdue++
	}
	if l.Address.IsValid() {
		t.through[l.Address] = append(t.through[l.Address], l.Prefix)
	}
	t.noteEnd(l)
}

func (t *Table) noteEnd(l *Lease) {
	if end := l.end(); !end.IsZero() && (t.firstEnd.IsZero() || end.Before(t.firstEnd)) {
		t.firstEnd = end
	}
}

func (t *Table) remove(p netip.Prefix) {
	l := t.leases[p]
	if l == nil {
		return
	}
	delete(t.leases, p)
	delete(t.doubts, p)
	t.leaseTree.Delete(p)
	t.dirty[p] = struct{}{}
	t.version++
	if l.Overdue {
		t.overdue--
	}
	if rest := slices.DeleteFunc(t.through[l.Address], func(o netip.Prefix) bool { return o == p }); len(rest) > 0 {
		t.through[l.Address] = rest
	} else {
		delete(t.through, l.Address)
	}
}

// HasEnded reports whether a lease has ended before the time, as far as the table knows. It may have been renewed.
func (t *Table) HasEnded(before time.Time) bool {
	if t.firstEnd.IsZero() || !t.firstEnd.Before(before) {
		return false
	}
	t.firstEnd = time.Time{}
	for _, l := range t.leases {
		t.noteEnd(l)
	}
	return !t.firstEnd.IsZero() && t.firstEnd.Before(before)
}

// Expire removes the leases that have ended before the time.
func (t *Table) Expire(before time.Time) {
	if !t.HasEnded(before) {
		return
	}
	for p, l := range t.leases {
		if end := l.end(); !end.IsZero() && end.Before(before) {
			t.remove(p)
		}
	}
}

// Version changes whenever a lease does.
func (t *Table) Version() uint64 { return t.version }

// Leases returns what servers have reported, in no order. The leases never change, so they may be read while the table does.
func (t *Table) Leases() []*Lease {
	out := make([]*Lease, 0, len(t.leases))
	for _, l := range t.leases {
		if l.DUID != nil {
			out = append(out, l)
		}
	}
	return out
}
