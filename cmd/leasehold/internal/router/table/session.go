package table

import "time"

// Whoever is at the other end of a session gets its packets, and the next customer may have the same interface name and link-local address. So a
// session gets a prefix only with one of three proofs. The session has the subscriber's address, or the server's reply went to the session, or the
// server wrote the relay data during the session. A transaction during the session is no proof, because Kea keeps the former relay data at a
// Request.

const (
	// ageRounding is how far off the time of a transaction may be, because the DHCP server and the answer count whole seconds.
	ageRounding = 2 * time.Second
	// kernelRounding is how far off Interface.PeerSince may be.
	kernelRounding = 30 * time.Millisecond
)

// writing is what the table knows of the time at which the server wrote a lease's relay data. It is zero for a lease of the state file.
type writing struct {
	after       time.Time // at this time the servers had other relay data, or no lease; zero if the link's first answer had this relay data
	transaction time.Time // of the first report with this relay data
	seen        time.Time // when that report came
}

// findSession returns the session that has the subscriber's address of a lease. Otherwise it returns the session to which the lease's reply went, or
// nil.
func (t *Table) findSession(l *Lease, levels []Level) (found *port) {
	// After a line has dropped, the former session has the address too, for a while. An address on more than two sessions does not belong to one
	// subscriber.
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

// isProven reports whether the relay data of a lease surely means this session, and not an earlier session with the same relay data.
func (t *Table) isProven(l *Lease, levels []Level, session *port) bool {
	if len(levels) == 0 {
		return false
	}
	_, hasAddress := t.own[levels[0].Link][session.Index]
	switch w := l.written; {
	case !hasAddress && levels[0].Link.IsGlobalUnicast():
		return false
	case hasAddress && t.config.SubscriberAddresses, t.installed[l.Prefix].Index == session.Index: // a route ends with its session
		return true
	case !session.wasUpAt(w.transaction.Add(ageRounding)), !session.wasUpAt(w.seen):
		return false
	case t.sessionEnds[session.key()].After(w.after): // the servers report only the last of several transactions
		return false
	case w.after.IsZero(): // a new session's link is queried at once, but its first lease may come even sooner
		return w.seen.Sub(session.PeerSince) < ageRounding && len(t.byPeer[session.Peers[0]]) == 1
	}
	return true
}

// noteWriting sets l.written for a report that has come at the time now. same is true if old is the stored lease of the same client.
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
		l.written.after = old.transactionTime // unlike the time of the last answer, this is right even if the agent was behind
	}
}

// noteSession is called when a port has come, changed or gone. old and p may be nil.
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

// key returns what relay data says of a session.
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

// mayHaveAskedIn reports whether the last transaction of a lease may have come through the session. Only findings use the result.
func (t *Table) mayHaveAskedIn(l *Lease, session *port) bool {
	isOurs := t.sessionAddresses[t.ownLevels(l)[0].Link] // another router may serve the same link
	isExplained := l.Reply != nil && !l.Reply.isBefore(l.transactionTime)
	return (isOurs || l.Missed) && !isExplained && session != nil && session.wasUpAt(l.transactionTime.Add(ageRounding))
}
