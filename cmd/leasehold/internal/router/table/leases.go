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

// Apply stores what a server has reported about a client at the time now. asked is the link whose bulk answer has the client. It is zero
// for a change from a subscription, which may concern any router's customer. Apply returns true if the client has a prefix, but nothing
// shows which router it is behind. Only a round can find that out.
func (t *Table) Apply(c *requestor.Client, asked netip.Prefix, now time.Time) (unlocated bool) {
	return t.apply(c, asked, !asked.IsValid(), now)
}

// ApplyNews stores the client c, which a query for the link has returned between two rounds. It treats c as a change, in the same way as Apply treats a
// client from a subscription.
func (t *Table) ApplyNews(c *requestor.Client, link netip.Prefix, now time.Time) {
	t.apply(c, link, true, now)
}

func (t *Table) apply(c *requestor.Client, asked netip.Prefix, isChange bool, now time.Time) (unlocated bool) {
	if c.Unreadable {
		t.unreadableClients[string(c.DUID)] = true
		return false
	}
	for _, a := range c.Addresses {
		t.applyAddress(c.DUID, a, now)
	}
	found := t.locateClient(c, asked, now, &t.previous)
	if l := t.links[asked]; l != nil {
		l.lastAnswer.add(&found)
	}
	for p, isAddress := range t.listRouted(c, &found) {
		found.IsAddress = isAddress
		l, old, same := t.reportedLease(found, c, p, now)
		switch {
		case p.Valid == 0 && (old == nil || !same && old.adopted == nil): // the end of a former client's lease has come late
		case p.Valid == 0 && isOlder(c, old, true): // the reported end is for an older copy of the lease, for example from a backup
			t.doubts[l.Prefix], t.dirty[l.Prefix] = doubt{why: whyOlder}, struct{}{}
		case p.Valid == 0:
			t.endLease(l.Prefix, now)
		case c.Flaw != nil && old != nil && old.adopted != nil: // its relay data cannot be read
			t.putLease(&Lease{Prefix: l.Prefix, Until: l.Until, round: t.round, adopted: old.adopted})
		case old != nil && isOlder(c, old, isChange):
			t.applyOlder(&l, old)
		case !l.Link.IsValid(): // it is behind another router
			unlocated = unlocated || len(l.Levels) == 0 && len(c.Addresses) == 0
			t.endLease(l.Prefix, now)
		default:
			t.putLease(&l)
		}
	}
	return unlocated
}

// reportedLease completes l, a result of locateClient, for one prefix of the client. old is the stored lease of that prefix, or nil. same is
// true if it has the same client.
func (t *Table) reportedLease(l Lease, c *requestor.Client, p requestor.Prefix, now time.Time) (_ Lease, old *Lease, same bool) {
	l.Prefix, l.Until = p.Prefix.Masked(), expiryTime(p.Valid, now)
	l.Lifetime = uint32(min(uint64(c.LastTransaction)+uint64(p.Valid), math.MaxUint32))
	old = t.leases[l.Prefix]
	if same = old != nil && bytes.Equal(old.DUID, c.DUID); same {
		l.inheritFrom(old, c.LastTransaction, p.Valid)
	}
	l.Missed = l.transactionTime.Before(t.started) && (!same || old.Missed || isNewer(&l, old))
	t.noteWriting(&l, old, same, now)
	return l, old, same
}

// inheritFrom completes the reported lease l with data from old, the same client's previous lease. age is the reported time since the last
// transaction, and valid is the reported valid lifetime, both in seconds.
func (l *Lease) inheritFrom(old *Lease, age, valid uint32) {
	if isOverdue(old.Lifetime, age, valid) {
		l.Lifetime, l.Overdue = old.Lifetime, true
	}
	if len(l.Levels) == 0 && !l.Address.IsValid() { // the report does not show where the client is
		l.Link, l.Levels, l.Address, l.AddressUntil = old.Link, old.Levels, old.Address, old.AddressUntil
	} else if !l.Link.IsValid() && len(l.Levels) > 0 && clientLink(l.Levels) == clientLink(old.Levels) {
		l.Link = old.Link
	}
}

// isOverdue reports whether a server has extended a lease although the client has not renewed it. lifetime is the lifetime that was first
// reported, age is the time since the last transaction, and valid is the remaining lifetime, all in seconds. In an overdue lease, age is greater
// than valid, and their sum is greater than lifetime. One second of slack allows for the time that a server needs to end a lease.
func isOverdue(lifetime, age, valid uint32) bool {
	const slack = 1
	return lifetime > 0 && int64(age) > int64(valid)+slack && int64(age)+int64(valid) > int64(lifetime)+slack
}

// Overdue returns how many leases are overdue.
func (t *Table) Overdue() int { return t.overdue }

// OverduePrefixes returns the prefixes of the leases that are overdue.
func (t *Table) OverduePrefixes() (prefixes []netip.Prefix) {
	for p, l := range t.leases {
		if len(prefixes) == t.overdue {
			break
		}
		if l.Overdue {
			prefixes = append(prefixes, p)
		}
	}
	return prefixes
}

// expiryTime returns when a lifetime in seconds ends. An infinite lifetime (RFC 8415 7.7) ends after 136 years.
func expiryTime(valid uint32, now time.Time) time.Time {
	return now.Add(time.Duration(valid) * time.Second)
}

// clientLevel returns the level of the innermost relay that wrote a link-address (RFC 8415 13.1), or the zero Level if none did.
func clientLevel(levels []Level) Level {
	for _, l := range slices.Backward(levels) {
		if l.Link.IsGlobalUnicast() {
			return l
		}
	}
	return Level{}
}

func clientLink(levels []Level) netip.Addr { return clientLevel(levels).Link }

func levelsOf(c *requestor.Client) (levels []Level) {
	for i := 0; c.HasRelay && i < len(c.Relay.Levels); i++ {
		level := Level{Link: c.Relay.Levels[i].Link, Peer: c.Relay.Levels[i].Peer}
		for _, o := range c.Relay.Levels[i].Options {
			if o.Code == dhcpv6.OptionInterfaceID && level.ID == nil {
				level.ID = bytes.Clone(o.Data)
			}
		}
		levels = append(levels, level)
	}
	return levels
}

// locateClient returns a Lease with the fields that all leases of a client share. Its Link is zero if the client is not known to be this
// router's customer. before has the result for the previous message of the same answer, and gets this one.
func (t *Table) locateClient(c *requestor.Client, asked netip.Prefix, now time.Time, before *Lease) Lease {
	l := Lease{DUID: bytes.Clone(c.DUID), Link: asked, Transaction: transactionOf(c), round: t.round}
	l.transactionTime = now.Add(-time.Duration(c.LastTransaction) * time.Second)
	l.Levels = levelsOf(c)
	switch {
	case len(l.Levels) > 0:
		inner, _ := longestMatch(t.links, t.lengths, clientLink(l.Levels))
		own, _ := longestMatch(t.links, t.lengths, l.Levels[t.ownLevel(l.Levels)].Link) // a match keeps the lease, whatever its inner link is
		l.Link = cmp.Or(asked, inner, own)
		l.NeedsAddress = t.identifiesPort(l.Levels[t.ownLevel(l.Levels)].Link)
		l.NeedsID = t.sharedAddresses[clientLink(l.Levels)]
		l.InSession = t.sessionAddresses[clientLink(l.Levels)]
	case len(c.Addresses) == 0 && bytes.Equal(before.DUID, c.DUID) && before.AddressUntil.After(now): // a client that needs several messages
		l.Link, l.Address, l.AddressUntil = cmp.Or(asked, before.Link), before.Address, before.AddressUntil
	}
	for _, a := range c.Addresses {
		if p, _ := longestMatch(t.links, t.lengths, a.Address); len(l.Levels) == 0 && a.Valid > 0 && (p.IsValid() || asked.IsValid()) {
			if l.Link, l.Address, l.AddressUntil = cmp.Or(asked, p), a.Address, expiryTime(a.Valid, now); p.IsValid() {
				break
			}
		}
	}
	*before = l
	return l
}

// applyAddress handles a reported address that is the next hop of stored leases. It extends the address, or removes it from these leases if it
// has ended or has a new client. Packets for a prefix must not go to the next client that gets the address.
func (t *Table) applyAddress(duid []byte, a requestor.Address, now time.Time) {
	for _, p := range slices.Clone(t.byNextHop[a.Address]) {
		l := *t.leases[p]
		switch same := bytes.Equal(l.DUID, duid); {
		case same && a.Valid > 0:
			l.AddressUntil = expiryTime(a.Valid, now)
		case same || a.Valid > 0:
			l.Address, l.AddressUntil = netip.Addr{}, time.Time{}
		default:
			continue
		}
		t.putLease(&l)
	}
}

func (t *Table) putLease(l *Lease) {
	old := t.leases[l.Prefix]
	l.Reply = t.findReply(l)
	moved := t.moved[l.Prefix] || l.adopted == nil && (old == nil || t.hasMoved(old, l))
	t.removeLease(l.Prefix)
	t.leases[l.Prefix], t.dirty[l.Prefix], t.moved[l.Prefix] = l, struct{}{}, moved
	delete(t.ended, l.Prefix)
	if r := t.parked[l.Prefix]; r != nil && (r.isFor(l) || r.isBefore(l.transactionTime)) {
		delete(t.parked, l.Prefix)
	}
	t.leaseTree.Insert(l.Prefix)
	t.countInterfaceID(l, 1)
	t.version++
	if l.Overdue {
		t.overdue++
	}
	if l.Address.IsValid() {
		t.byNextHop[l.Address] = append(t.byNextHop[l.Address], l.Prefix)
	}
	t.updateFirstEnd(l)
}

func (t *Table) updateFirstEnd(l *Lease) {
	end := l.end()
	if !end.IsZero() && end.Before(t.expired) {
		end = end.Add(t.config.Grace)
	}
	if !end.IsZero() && (t.firstEnd.IsZero() || end.Before(t.firstEnd)) {
		t.firstEnd = end
	}
}

func (t *Table) removeLease(p netip.Prefix) {
	l := t.leases[p]
	if l == nil {
		return
	}
	delete(t.leases, p)
	delete(t.doubts, p)
	t.leaseTree.Delete(p)
	t.countInterfaceID(l, -1)
	t.park(p, l.Reply) // keep the DHCP server's reply: it may already be for the next lease of the prefix
	t.dirty[p] = struct{}{}
	t.version++
	if l.Overdue {
		t.overdue--
	}
	if rest := slices.DeleteFunc(t.byNextHop[l.Address], func(o netip.Prefix) bool { return o == p }); len(rest) > 0 {
		t.byNextHop[l.Address] = rest
	} else {
		delete(t.byNextHop, l.Address)
	}
}

// HasEnded reports whether a lease, or its grace time, has ended before the time, as far as the table knows. It may have been renewed.
func (t *Table) HasEnded(before time.Time) bool {
	if t.waitsForNews && !t.serversLackNews() {
		return true
	}
	if t.firstEnd.IsZero() || !t.firstEnd.Before(before) {
		return false
	}
	t.firstEnd = time.Time{}
	for _, l := range t.leases {
		t.updateFirstEnd(l)
	}
	return !t.firstEnd.IsZero() && t.firstEnd.Before(before)
}

// Expire removes the leases that have ended before the time. unanswered are the links that have had no complete answer since then. Their
// customers may have renewed, so their leases stay for Config.Grace. Expire returns how many stay for that reason.
// A lease that the servers lack stays as long, while they hear of no renewal.
func (t *Table) Expire(before time.Time, unanswered ...netip.Prefix) (inGrace int) {
	open := map[netip.Prefix]bool{{}: len(unanswered) > 0} // an adopted route has no link, and may belong to any
	for _, link := range unanswered {
		open[link.Masked()] = true
	}
	lackNews := t.serversLackNews()
	t.waitsForNews = false
	for p, l := range t.leases {
		isUnconfirmed := lackNews && t.doubts[p].why != ""
		switch end := l.end(); {
		case end.IsZero() || !end.Before(before):
		case !open[l.Link] && !isUnconfirmed:
			t.endLease(p, before)
		case before.Sub(end) > t.config.Grace:
			t.removeLease(p)
		case open[l.Link]:
			inGrace++
		default:
			t.waitsForNews = true
		}
	}
	t.expired = before
	t.forgetEnds(before)
	return inGrace
}

// Version changes whenever a lease does.
func (t *Table) Version() uint64 { return t.version }

// Leases returns the leases that servers have reported, in no order. A Lease is never modified, so the caller may read them while the table
// changes.
func (t *Table) Leases() []*Lease {
	out := make([]*Lease, 0, len(t.leases))
	for _, l := range t.leases {
		if l.DUID != nil {
			out = append(out, l)
		}
	}
	return out
}
