package simtest

import "time"

// This file decides what the agents could have reported to the cluster about a single lease (docs/lease-ends.md).

// noteGivenUp sets givenUp for each lease in use whose newest renewal is missing at all servers. A server in maintenance is treated as if it had no
// leases.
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

// isDeleted reports whether the cluster may end a lease because an operator has deleted it, or has put its server into maintenance. In both cases, this
// applies only if the cluster knows of no other copy of the lease.
func (l *lease) isDeleted() bool {
	return (l.mayBeEnded && l.isGivenUp()) || l.isOnlyGrantedAgain()
}

// isOnlyGrantedAgain reports whether the only remaining copy of a lease is a new grant that the agent may not have delivered yet. This happens if a server
// grants the lease again while it is alone, and its partner's copy is gone.
func (l *lease) isOnlyGrantedAgain() bool {
	s := l.grantedAgain
	return s != nil && l.mayBeEnded && s.partner().records[l.address].lease != l && !s.hasDelivered(s.records[l.address].since)
}

// mayWithhold reports whether the answer may omit an IPv4 lease, because the node cannot know if the client still uses the lease. This is the case if a
// server has dropped the lease without a release, and no other server's copy has reached the node.
func (a *answer) mayWithhold(l *lease) bool {
	p, n := a.pair, a.node
	hasDeliveredCopy := func(s *server) bool {
		r := s.records[l.address]
		switch {
		case r.lease != l:
			return false
		case a.ending == complete: // before a complete answer, the node has waited until the agents checked each server
			return true
		case !n.upToDate.covers(time.Now()) && n.lastComplete.Before(s.resumed):
			return false
		case time.Since(s.delivered) > p.world.settings.lifetime/3: // the delivered version of the lease may have run out, so require the newest version
			return s.hasDelivered(r.written)
		}
		return s.hasDelivered(r.since)
	}
	wasDropped := l.mayBeEnded || l.overwritten
	return p.ipv4 && wasDropped && !p.anyServer(hasDeliveredCopy)
}

// mayPreferRival reports whether the cluster may answer with the holder h instead of the lease l. This applies only if the address was given to two
// clients, and h is the other client. The answer is allowed if that client's transaction may be the newest one that the cluster has received.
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

// mayBeAtAbsentServer reports whether the cluster must assume that a server still has a released lease, because that server's agent has not reported the
// release.
func (p *pair) mayBeAtAbsentServer(l *lease) bool {
	return p.anyServer(func(s *server) bool {
		isUnread := !p.ipv4 && !s.proves()
		isAbsent := isUnread || !s.hasDelivered(l.until)
		resumed := s.partner().resumed
		hasLeftFirst := resumed.After(l.until) && s.delivered.Before(resumed.Add(-failover))
		return (isAbsent && l.unseenLoss) || hasLeftFirst
	})
}

// isRemovedEverywhere reports whether every server that had the released lease has removed it, and each removal is past its deadline for delivery to the
// cluster.
func (l *lease) isRemovedEverywhere() bool {
	for s, at := range l.removed {
		if at.IsZero() || !s.hasDelivered(at) {
			return false
		}
	}
	return true
}

// longestTransit returns the longest time that a transaction at the time t may have needed to reach the cluster. In the cluster, the lease may end that
// much later than at its server (docs/lease-ends.md).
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
