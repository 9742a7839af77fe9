package simtest

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

// judgeFollower judges the table of a program on the router. It must keep what it has had, and get each change of the cluster within seconds.
// Without a majority, `leasehold routes` must still get what a node had at its start, if it reaches that node.
func (w *world) judgeFollower(f *follower) {
	if f.process == nil || time.Since(f.flapped) < promptly {
		return
	}
	p, now := w.pairs[0], time.Now()
	if due := w.dueBefore(&f.client); due.After(f.current) {
		if !f.current.IsZero() && due.Sub(f.current) > keptEnds {
			f.missedEnds = now
		}
		f.current = due
	}
	if f == w.router.subscriber && f.current.Before(w.recovered) { // docs/recovery.md, What relays notice
		clear(f.witness)
	}
	for _, l := range p.leases {
		if !l.isJudged(now) || !f.follows(l.link) {
			continue
		}
		isLostInRecovery := !w.recovered.IsZero() && l.known[f.witness[l].port].IsZero()
		// A router that restarts without a state file cannot see that an answer is older than its routes. So it may lose a lease that the cluster has
		// lost in a recovery (docs/lease-ends.md).
		if w.settings.noState && isLostInRecovery && f.started.After(f.witness[l].first) {
			delete(f.witness, l)
		}
		d := f.witness.demandOf(l, now)
		for port, at := range l.known {
			if at.Before(f.current) && l.link.added.Add(linkDelivery+routesPoll).Before(now) {
				d.raise(port, "it reaches a working majority that has the lease")
			}
		}
		// The loop below demands a route only if the router has none. A partial answer does not replace a route of unknown age (docs/lease-ends.md).
		_, hasRoute := f.table[l.address]
		hasAsked := f == w.router.routes && f.worksSince(now.Add(-halfLineFailover))
		for i, n := range w.nodes {
			if hasAsked && !hasRoute && w.router.answered[i].hasLasted(halfLineFailover) && n.witness.demandOf(l, f.started).why != "" {
				d.raise(0, n.name+" had it when the router started")
			}
		}
		w.compare(f.name, p, l, f.table, d)
		if l.beganAgain && f.current.Before(l.began) { // its route may be left from before an end that is still on its way
			continue
		}
		// A node that has started alone also hands over entries that were never committed. A complete answer may take those back.
		if h, has := f.table[l.address]; has && h.client == l.client && !l.known[h.port].IsZero() {
			f.witness.note(l, h)
		}
	}
	if f == w.router.routes && !w.settings.noState {
		w.judgeReturns(f)
	}
	maps.DeleteFunc(f.witness, func(l *lease, _ sighting) bool { return !l.inUse() })
}

// judgeReturns convicts a router that brings back the route of a released lease, although it reaches only nodes that are alone.
func (w *world) judgeReturns(f *follower) {
	mayHearNews := slices.ContainsFunc(w.nodes[:], func(n *node) bool {
		return !n.alone.hasLasted(maxStaleness) && w.network.isOpen(f.computer.machine, n.computer.machine, leasequeryPort)
	})
	for l := range f.witness {
		if l.released {
			f.dropped[l] = false
		}
	}
	for l, wasGone := range f.dropped {
		h, has := f.table[l.address]
		if wasGone && h.client == l.client && !mayHearNews {
			w.convict("returned route", "%s has %v again, which it has seen end", f.name, l)
		}
		if f.dropped[l] = !has; time.Now().After(l.expires) {
			delete(f.dropped, l)
		}
	}
}

func (f *follower) follows(on *link) bool { return f.link == nil || f.link == on }

// judgeStaleRoutes convicts a follower that keeps a lease which has ended, and which complete answers like a have lacked for some seconds.
func (w *world) judgeStaleRoutes(f *follower, a *answer) {
	for address, h := range f.table {
		l := a.pair.find(address, h.client)
		switch {
		case l == nil:
			w.convict("unknown lease", "%s gives %v to client %d, who has not had it", f.name, address, h.client)
		case !a.covers(l):
		case !h.until.IsZero() && h.until.Before(a.asked): // a subscriber needs no word that a lifetime is over
		case l.inUse() || a.leases[address].client == l.client || f.process == nil:
			delete(f.stale, l)
		case f.stale[l].IsZero():
			f.stale[l] = time.Now()
		case f.stale[l].Before(f.current):
			w.convictUnless(w.excuseStaleRoute(f, l), "stale route", "%s has %v, which the cluster has lacked for %v", f.name, l, ago(f.stale[l]))
		}
	}
	maps.DeleteFunc(f.stale, func(l *lease, _ time.Time) bool { return f.table[l.address].client != l.client })
}

// find returns a client's lease of an address, or nil.
func (p *pair) find(address netip.Addr, client int) *lease {
	if l := p.byClient[client]; l != nil && l.address == address {
		return l
	}
	return nil
}
