package table

import "time"

// This file decides which session, such as a PPP interface, gets the route of a prefix. Packets on a session go to whichever customer is at the other end,
// and the next customer may have the same interface name and link-local address. So a session gets a route only with one of three proofs: (1) the session
// has the subscriber's own address, (2) the DHCP server's reply went to the session, or (3) the server wrote the lease's relay data during the session. A
// transaction during the session is not a proof, because Kea keeps the former relay data when it handles a Request.

const (
	// ageRounding is how far off the time of a transaction may be, because the DHCP server and the answer count whole seconds.
	ageRounding = 2 * time.Second
	// kernelRounding is the largest possible error of the time Interface.PeerSince.
	kernelRounding = 30 * time.Millisecond
)

// writing describes when the DHCP server wrote a lease's relay data, as far as the table knows. It is zero for a lease from the state file.
type writing struct {
	// The relay data was written later than "after": at that time, the leasequery servers still had other relay data, or no lease. "after" is zero if the first
	// answer for the link already had this relay data.
	after       time.Time
	transaction time.Time // the time of the last transaction, according to the first report that had this relay data
	seen        time.Time // when that first report arrived
}

// findSession returns the session of a lease's client, or nil. It first looks for the session that has the subscriber's address, which is the link-address
// in the relay data. If there is none, it returns the session to which the DHCP server's reply for the lease went.
func (t *Table) findSession(l *Lease, levels []Level) (found *port) {
	// Two sessions may have a subscriber's address: after a line has dropped, the former session keeps the address for a while. So take the newer session.
	// An address that is on more than two sessions does not belong to one subscriber.
	if t.config.SubscriberAddresses && len(levels) == 1 && len(t.own[levels[0].Link]) <= 2 {
		for index := range t.own[levels[0].Link] {
			if i := t.ports[index]; i.isCustomerSession() && (found == nil || i.PeerSince.After(found.PeerSince)) {
				found = i
			}
		}
	}
	if found == nil && l.Reply != nil {
		if i := t.ports[l.Reply.Session]; i != nil && i.wasUpAt(l.Reply.At) {
			return i
		}
	}
	return found
}

// isProven reports whether the relay data of a lease certainly refers to the given session, and not to an earlier session with the same relay data.
func (t *Table) isProven(l *Lease, levels []Level, session *port) bool {
	if len(levels) == 0 {
		return false
	}
	_, hasAddress := t.own[levels[0].Link][session.Index]
	switch w := l.written; {
	case !hasAddress && levels[0].Link.IsGlobalUnicast():
		return false
	// An installed route is also a proof, because the kernel removes a route when its session ends.
	case hasAddress && t.config.SubscriberAddresses, t.installed[l.Prefix].Index == session.Index:
		return true
	case !session.wasUpAt(w.transaction.Add(ageRounding)), !session.wasUpAt(w.seen):
		return false
	// An earlier session with the same name and peer has ended after w.after, so the relay data may be from that session. The transaction time cannot rule
	// this out, because the servers report only the last of several transactions.
	case t.sessionEnds[session.key()].After(w.after):
		return false
	// The first answer for the link already had this relay data. This is normal for a new session: its link is queried at once, but its lease may be
	// granted even sooner. Accept the lease if the answer came right after the session began, and no other interface has the same peer.
	case w.after.IsZero():
		return w.seen.Sub(session.PeerSince) < ageRounding && len(t.byPeer[session.Peers[0]]) == 1
	}
	return true
}

// noteWriting sets l.written for the lease l, which was reported at the time "now". "old" is the stored lease of the prefix, and "same" is true if both leases
// have the same client.
func (t *Table) noteWriting(l, old *Lease, same bool, now time.Time) {
	if same && sameLevels(l.Levels, old.Levels) {
		l.written = old.written
		return
	}
	l.written = writing{transaction: l.transactionTime, seen: now}
	if link := t.links[l.Link]; link != nil {
		l.written.after = link.answeredAt
	}
	if same && !l.written.after.IsZero() {
		// Prefer the time of the previous transaction to the time of the last answer. The transaction time is correct even if the agent reported the
		// change late.
		l.written.after = old.transactionTime
	}
}

// noteSession records when a session has ended, and which addresses sessions have. It is called when an interface is added, changed or removed. "old" and p are
// the interface before and after the change, and each may be nil.
func (t *Table) noteSession(old, p *port) {
	if old != nil && old.isCustomerSession() && (p == nil || !p.wasUpAt(old.PeerSince) || p.key() != old.key()) {
		t.sessionEnds[old.key()] = t.now()
	}
	if p != nil && p.customer && p.Session {
		for _, a := range p.Addresses {
			t.noteSessionAddress(a.Addr())
		}
	}
}

func (p *port) isCustomerSession() bool { return p.Session && p.customer && len(p.Peers) > 0 }

func (p *port) wasUpAt(at time.Time) bool {
	return p.isCustomerSession() && p.PeerSince.Sub(at) <= kernelRounding
}

// key returns the interface name and the peer address of a session. Relay data cannot distinguish two sessions that have the same key.
func (p *port) key() string { return p.Name + " " + p.Peers[0].String() }

// findOldestUnrouted returns the oldest session to which no route leads, or nil.
func (t *Table) findOldestUnrouted() (oldest *port) {
	for index, i := range t.ports {
		if i.isCustomerSession() && len(t.routesOn[index]) == 0 && (oldest == nil || i.PeerSince.Before(oldest.PeerSince)) {
			oldest = i
		}
	}
	return oldest
}

// mayHaveAskedIn reports whether the last transaction of a lease may have come through the session. The result is used only for findings, never for
// routes.
func (t *Table) mayHaveAskedIn(l *Lease, session *port) bool {
	// Check that a session of this router has had the link-address, because another router may serve the same link.
	isOurs := t.sessionAddresses[t.ownLevels(l)[0].Link]
	isExplained := l.Reply != nil && !l.Reply.isBefore(l.transactionTime)
	return (isOurs || l.Missed) && !isExplained && session != nil && session.wasUpAt(l.transactionTime.Add(ageRounding))
}
