package simtest

import (
	"slices"
	"time"
)

// This file computes which changes are past their deadline for delivery to the cluster, and which changes the agents could not read.

// hasDelivered reports whether an answer that ends now is required to include what the server did at the time t. That is the case if the deadline for
// delivering the change passed before the query was sent, even for the slowest possible answer.
func (s *server) hasDelivered(t time.Time) bool {
	return t.Before(s.delivered) && time.Since(s.resumed) > bulkPatience && time.Since(t) > bulkPatience+promptly
}

// hasOffered reports whether a complete answer is required to include what the server s did at the time t. "asked" is when the query was sent. The requirement
// holds even for the first answer after the nodes' processes were down, because that answer waits for the agents (docs/failures.md, After the outage).
func (w *world) hasOffered(s *server, t, asked time.Time) bool {
	worksNow := slices.ContainsFunc(w.majorities[:], func(m spell) bool { return m.covers(time.Now()) })
	isQuiet := asked.Sub(w.nodeTrouble) > halfLineFailover && !slices.ContainsFunc(w.nodes[:], w.mayDetainAgent)
	return s.writesFile() && worksNow && isQuiet && asked.Sub(t) > offerTime && w.agents[s.index].offering.covers(asked.Add(-failover))
}

// mayDetainAgent reports whether the node n may delay an agent for so long that the cluster answers queries without that agent's data.
func (w *world) mayDetainAgent(n *node) bool {
	isCutOff := func(m *node) bool { return m.process != nil && !w.reaches(n.program, m.program, raftPort, grpcPort) }
	return n.process != nil && (!n.isWell() || n.disk.Load().delay > wellDisk || slices.ContainsFunc(w.nodes[:], isCutOff))
}

// isWatchedLive reports whether a server works in its normal state, and the cluster gets its changes as they happen.
func (s *server) isWatchedLive() bool {
	isNormal := s.state == paired || (s.state == alone && s.pair.isSingle())
	return isNormal && s.proves() && !s.hasUndeliveredLoss()
}

// noteDeliveries records which leases of the pair's servers are past their deadline for delivery to the cluster.
func (p *pair) noteDeliveries() {
	if p.anyServer(func(s *server) bool { return !s.isWatchedLive() }) {
		p.troubled = time.Now()
	}
	for _, l := range p.leases {
		if l.isOnlyGrantedAgain() {
			p.world.forgetSightings(l)
		}
		l.overwritten = l.overwritten && !p.agreesOn(l)
	}
	for _, s := range p.servers {
		if due := p.world.dueBefore(p.world.agents[s.index]); due.After(s.delivered) && s.writesFile() {
			s.noteGaps(due)
			s.noteDelivery(due)
		}
	}
}

// noteGaps records which changes the server's agent could not read between its last delivery and the time "due". If the agent has missed the end of a lease,
// the cluster must assume that the server has lost that lease (docs/ipv4.md, A source in doubt).
func (s *server) noteGaps(due time.Time) {
	p := s.pair
	began := p.world.agents[s.index].since
	// After a break in the deliveries, the cluster cannot rule out that the two DHCPv6 servers exchanged leases during the break. The cluster may then keep a
	// released lease until both servers report the release (docs/lease-ends.md).
	mayHaveMetUnseen := !p.ipv4 && due.Sub(s.delivered) > askPause && p.met.Before(began.Add(askPause))
	for _, l := range p.leases {
		l.unseenLoss = l.unseenLoss || mayHaveMetUnseen
		at := l.removed[s]
		isReloadedSince := s.reloaded.After(s.delivered) && at.Before(s.reloaded.Add(promptly))
		isUnread := isReloadedSince || l.isEndUnread
		if at.After(s.delivered) && isUnread {
			l.isEndUnread, p.lossReported = true, time.Now()
		}
		if began.After(s.delivered) && s.hidesExpiry(l) {
			p.lossReported = time.Now()
		}
	}
	if s.hasUndeliveredLoss() {
		p.lossReported = time.Now()
		isUnlisted := !p.dhcpd && s.state == stopped // an agent cannot fetch the list of leases from a Kea that is stopped
		s.startsAfterLoss = s.startsAfterLoss || isUnlisted
	}
}

// hidesExpiry reports whether the agent could not see that a DHCPv6 lease ran out. This happens if the cluster has the lease, the lease runs out, and a
// cleanup removes its rows from the lease file before the agent reads them. The lease was overdue in the cluster, so the cluster must assume that it may
// have been renewed and then lost.
func (s *server) hidesExpiry(l *lease) bool {
	wasDelivered := l.began.Before(s.delivered) && l.until.After(s.delivered)
	return !s.pair.ipv4 && wasDelivered && !l.released && l.until.Before(s.cleaned)
}

// noteDelivery records that the cluster is required to have everything that the server did before the time "due".
func (s *server) noteDelivery(due time.Time) {
	if due.Sub(s.delivered) > promptly {
		s.resumed = time.Now()
	}
	s.delivered = due
	for _, r := range s.records {
		l := r.lease
		if r.since.Before(due) && !r.since.Before(l.began) && !s.hasRunOut(r) {
			l.noteKnown(r.port)
		}
		if r.written.Before(due) && s.hasNewest(l) && l.renewalDue.Before(l.renewed) {
			l.renewalDue = time.Now()
		}
	}
}
