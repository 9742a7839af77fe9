package table

import (
	"bytes"
	"maps"
	"net/netip"
	"slices"
	"time"
)

// A customer who dials in again asks with Solicit and Request. Kea then keeps the relay data of the former session until the next Renew. So only
// the peer-address and the time of that Request show which session is the customer's.

const (
	// ageRounding is how far off the time of a transaction may be, because the DHCP server and the answer count whole seconds.
	ageRounding = 2 * time.Second
	// askTime is how long a client may need from the begin of its session until it has its lease.
	askTime = time.Minute
	// mostLeasesOfPeer is more than one customer has. It bounds the work for a peer address that all customers use.
	mostLeasesOfPeer = 16
)

// placeOnSession corrects x, the placement by the relay data, on a router with sessions.
func (t *Table) placeOnSession(l *Lease, x placement) placement {
	if t.config.SubscriberAddresses {
		return t.placeOnSubscriber(l, x)
	}
	if x.route != (Route{}) {
		return t.checkSharedPeer(l, x)
	}
	if level, i := t.findPeerSession(l); i != nil && t.hasAskedIn(l, level, i) {
		return t.routeOn(l, level.Peer, i)
	}
	return x
}

// placeOnSubscriber places the lease of a client that is behind no further relay on the session that has its link-address.
func (t *Table) placeOnSubscriber(l *Lease, x placement) placement {
	own := t.ownLevel(l.Levels)
	if own != len(l.Levels)-1 {
		return x
	}
	address := l.Levels[own].Link
	if i := t.findSubscriberSession(address); i != nil {
		x = t.routeOn(l, i.Peers[0], i)
	}
	x.dependencies = [2]dependency{linkDependency(address), x.dependencies[0]} // the next session may have any interface
	return x
}

// findSubscriberSession returns the session that has an address, or nil. After a line has dropped, the former session has that address too, for
// a while. An address on more sessions is not a subscriber's own.
func (t *Table) findSubscriberSession(address netip.Addr) (newest *port) {
	if len(t.own[address]) > 2 {
		return nil
	}
	for index := range t.own[address] {
		if i := t.ports[index]; i.isCustomerSession() && (newest == nil || i.PeerSince.After(newest.PeerSince)) {
			newest = i
		}
	}
	return newest
}

// isOtherSubscribers reports whether a session lacks the subscriber's address that a lease names. The addresses that its interface had before
// do not count, because a PPP server may keep an interface for the next customer.
func (t *Table) isOtherSubscribers(session *port, l *Lease) bool {
	if !t.config.SubscriberAddresses || len(l.Levels) == 0 {
		return false
	}
	address := l.Levels[t.ownLevel(l.Levels)].Link
	_, hasAddress := t.own[address][session.Index]
	return address.IsGlobalUnicast() && !hasAddress
}

// findPeerSession returns the relay data of a client that is behind no further relay, and the session on its link that has its peer-address.
// The session is nil unless there is exactly one.
func (t *Table) findPeerSession(l *Lease) (Level, *port) {
	own := t.ownLevel(l.Levels)
	if own != len(l.Levels)-1 {
		return Level{}, nil
	}
	level := l.Levels[own]
	if len(t.byPeer[level.Peer]) != 1 {
		return level, nil
	}
	isOnLink := func(a netip.Prefix) bool { return linkDependency(a.Addr()) == linkDependency(level.Link) }
	if i := t.anyPort(t.byPeer[level.Peer]); i.isCustomerSession() && slices.ContainsFunc(i.Addresses, isOnLink) {
		return level, i
	}
	return level, nil
}

// hasAskedIn reports whether the last transaction of a lease came through the session i, which has its peer-address. Anybody may have chosen
// that address.
func (t *Table) hasAskedIn(l *Lease, level Level, i *port) bool {
	switch {
	case !t.sessionAddresses[level.Link]: // another router may serve the same link
		return false
	case t.sharedPeers[level.Peer] || !l.wasUsedDuring(i) || t.hasOtherClient(level.Peer, l.DUID, i):
		return false
	case t.installed[l.Prefix].Index == i.Index: // decided before; the kernel's route goes with the session
		return true
	case !l.Redialed && l.transactionTime.Sub(i.PeerSince) > askTime: // perhaps a Renew in a session that nobody has seen
		return false
	case l.askSeen.Before(i.PeerSince) || t.mayHaveLostRival(l):
		return false
	}
	return !t.hasRival(l, i)
}

// checkSharedPeer refuses the session that a lease names, if the client has dialled in again, and may as well be in another new session with
// the same peer address.
func (t *Table) checkSharedPeer(l *Lease, x placement) placement {
	peer := x.route.Via
	if !l.Redialed || !t.sharedPeers[peer] || sameNextHop(t.installed[l.Prefix], x.route) {
		return x
	}
	for index := range t.byPeer[peer] {
		other := t.ports[index]
		if index != x.route.Index && t.isUnrouted(other) && l.wasUsedDuring(other) && l.transactionTime.Sub(other.PeerSince) < askTime {
			return noRoute(x.dependencies[0], SessionOver, "several new sessions have the peer %v", peer)
		}
	}
	return x
}

// mayBeAnothers reports whether a session that has the peer-address of a lease is newer than the lease, and others use that address too.
func (t *Table) mayBeAnothers(session *port, peer netip.Addr, l *Lease) bool {
	isNewer := l.adopted == nil && l.transactionTime.Add(sessionSlack).Before(session.PeerSince)
	return isNewer && !t.config.SubscriberAddresses && (t.sharedPeers[peer] || t.hasOtherClient(peer, l.DUID, session))
}

func (p *port) isCustomerSession() bool { return p.Session && p.customer && len(p.Peers) > 0 }

// isUnrouted reports whether p is a customer's session to which no route leads.
func (t *Table) isUnrouted(p *port) bool {
	return p.isCustomerSession() && len(t.routesOn[p.Index]) == 0
}

func (l *Lease) wasUsedDuring(session *port) bool {
	return !l.transactionTime.Add(ageRounding).Before(session.PeerSince)
}

// hasOtherClient reports whether a client with another DUID has used the peer address during the session.
func (t *Table) hasOtherClient(peer netip.Addr, duid []byte, session *port) bool {
	if len(t.leasesOfPeer[peer]) > mostLeasesOfPeer {
		return true
	}
	for p := range t.leasesOfPeer[peer] {
		if other := t.leases[p]; !bytes.Equal(other.DUID, duid) && other.wasUsedDuring(session) {
			return true
		}
	}
	return false
}

// noteSession is called for a customer's session that has come or changed.
func (t *Table) noteSession(p *port) {
	t.expectSessions()
	for _, a := range p.Addresses {
		t.noteSessionAddress(a.Addr())
	}
	for _, peer := range p.Peers {
		t.replanPeer(peer)
	}
}

func (t *Table) expectSessions() {
	if !t.hasSessions {
		t.hasSessions = true
		for _, l := range t.leases {
			t.indexPeer(l, true)
		}
	}
}

// indexPeer adds a lease to leasesOfPeer, or removes it.
func (t *Table) indexPeer(l *Lease, add bool) {
	if t.hasSessions && len(l.Levels) > 0 {
		peer := l.Levels[len(l.Levels)-1].Peer
		t.leasesOfPeer.update(peer, l.Prefix, add)
		t.replanPeer(peer)
	}
}

func (t *Table) replanPeer(peer netip.Addr) {
	if len(t.leasesOfPeer[peer]) <= mostLeasesOfPeer {
		maps.Copy(t.dirty, t.leasesOfPeer[peer])
	}
}

// noteRedial sets Redialed and askSeen in the report l, which has arrived at the time now. old is the same client's stored lease.
func (t *Table) noteRedial(l, old *Lease, now time.Time) {
	_, hasRoute := t.installed[l.Prefix]
	switch {
	case hasRoute || !slices.EqualFunc(l.Levels, old.Levels, sameLevel):
	case l.transactionTime.Sub(old.transactionTime) <= ageRounding: // the same transaction
		l.Redialed, l.askSeen = old.Redialed, old.askSeen
	case l.transactionTime.Add(ageRounding).After(t.problems[l.Prefix].since):
		l.Redialed, l.askSeen = true, now
	}
}

// endRedial is called when a lease has got a route again. Its transaction then says nothing about a later session.
func (t *Table) endRedial(l *Lease) {
	routed := *l
	routed.Redialed = false
	t.leases[l.Prefix] = &routed
	t.version++
}

// waitsInOtherSession reports whether the client of a lease whose session is over has asked for it since, and may be in a session that has no
// route. If nobody has watched that, it shows by a transaction that is newer than the interface which the lease names.
func (t *Table) waitsInOtherSession(l *Lease) bool {
	level, i := t.findPeerSession(l)
	if i != nil && l.wasUsedDuring(i) && (t.isUnrouted(i) || !t.hasOtherClient(level.Peer, l.DUID, i)) {
		return true
	}
	if !t.sessionAddresses[level.Link] { // it is another router's customer
		return false
	}
	if !l.Redialed {
		if next, _ := t.ingressPort(level, netip.Addr{}); next == nil || !next.isCustomerSession() || !l.wasUsedDuring(next) {
			return false
		}
	}
	for _, i := range t.ports {
		if t.isUnrouted(i) && l.wasUsedDuring(i) {
			return true
		}
	}
	return false
}
