package simtest

import "time"

// This file says what the agents could have told the cluster of one lease (docs/lease-ends.md).

// noteGivenUp marks the leases whose newest renewal no server has that still counts.
func (p *pair) noteGivenUp(leases ...*lease) {
	for _, l := range leases {
		if !l.inUse() || p.anyServer(func(s *server) bool { return !s.inMaintenance && s.hasNewest(l) }) {
			continue
		}
		if l.givenUp.IsZero() {
			l.givenUp = time.Now()
		}
		l.mayBeEnded = l.mayBeEnded || p.anyServer(func(s *server) bool { return s.inMaintenance })
	}
}

func (l *lease) isGivenUp() bool { return !l.givenUp.IsZero() }

// isDeleted reports whether an operator has deleted a lease, or has put its server into maintenance. In both cases the cluster must know of no other
// copy.
func (l *lease) isDeleted() bool {
	return (l.mayBeEnded && l.isGivenUp()) || l.isOnlyGrantedAgain()
}

// isOnlyGrantedAgain reports whether a lease is left only at a server that has granted it again, and whose agent has not delivered that.
func (l *lease) isOnlyGrantedAgain() bool {
	s := l.grantedAgain
	return s != nil && l.mayBeEnded && s.partner().records[l.address].lease != l && !s.hasDelivered(s.records[l.address].since)
}

// mayWithhold reports whether the node cannot know if a client still uses an IPv4 lease. That is so if a server has dropped the lease without a
// release, and no other copy has reached the node.
func (a *answer) mayWithhold(l *lease) bool {
	p, n := a.pair, a.node
	hasDeliveredCopy := func(s *server) bool {
		r := s.records[l.address]
		switch {
		case r.lease != l:
			return false
		case a.ending == complete: // the node has waited for a look at each server
			return true
		case !n.upToDate.covers(time.Now()) && n.lastComplete.Before(s.resumed):
			return false
		case time.Since(s.delivered) > p.world.settings.lifetime/3: // an earlier version may have run out
			return s.hasDelivered(r.written)
		}
		return s.hasDelivered(r.since)
	}
	wasDropped := l.mayBeEnded || l.overwritten
	return p.ipv4 && wasDropped && !p.anyServer(hasDeliveredCopy)
}

// mayPreferRival reports whether the cluster may answer with h in place of l. That happens if the address was given twice, and h is the other
// client, whose transaction may be the newest that was delivered.
func (p *pair) mayPreferRival(l *lease, h holder) bool {
	if l.rival == nil || h.client != l.rival.client {
		return false
	}
	return l.renewed.Before(l.rival.renewed) || !p.agreesOn(l)
}

// agreesOn reports whether both servers have the newest transaction of a lease, and their agents have delivered it.
func (p *pair) agreesOn(l *lease) bool {
	return !p.anyServer(func(s *server) bool { return !s.hasNewest(l) || !s.hasDelivered(s.records[l.address].written) })
}

// mayBeAtAbsentServer reports whether the cluster must assume that a server still has a released lease, because it had no news from that server.
func (p *pair) mayBeAtAbsentServer(l *lease) bool {
	return p.anyServer(func(s *server) bool {
		isUnread := !p.ipv4 && !s.proves()
		isAbsent := isUnread || !s.hasDelivered(l.until)
		resumed := s.partner().resumed
		hasLeftFirst := resumed.After(l.until) && s.delivered.Before(resumed.Add(-failover))
		return (isAbsent && l.unseenLoss) || hasLeftFirst
	})
}

// isRemovedEverywhere reports whether every server that has had the lease has removed it after its release, and the cluster must know that.
func (l *lease) isRemovedEverywhere() bool {
	for s, at := range l.removed {
		if at.IsZero() || !s.hasDelivered(at) {
			return false
		}
	}
	return true
}

// longestTransit returns for how long the report of a transaction at t may have been on its way. In the cluster, the lease may last that much longer
// (docs/lease-ends.md).
func (p *pair) longestTransit(t time.Time) time.Duration {
	arrived := t.Add(failover)
	for _, s := range p.servers {
		if s.delivered.Before(t) {
			return time.Since(t) + failover
		}
		if s.resumed.After(arrived) {
			arrived = s.resumed
		}
	}
	return arrived.Sub(t)
}
