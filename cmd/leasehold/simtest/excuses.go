package simtest

import (
	"slices"
	"time"
)

// This file has all that the judges let pass: the times that they allow, and their excuses. Each names the place where the manual states it.

// docs/failures.md, How soon a change arrives.
const (
	// promptly is how long a change may take from a server to the cluster, and again from the cluster to a router.
	promptly = 3 * time.Second
	// syncsOfAChange is for how many syncs of a slow disk a change may wait in addition, and syncsOfFailover the same for a failover.
	syncsOfAChange, syncsOfFailover = 20, 60
	// restart is how long the others may take to do without a node whose process has ended.
	restart = 5 * time.Second
	// failover is the same for a node that has fallen silent. It is also the time to find a majority that has returned.
	failover = 20 * time.Second
	// halfLineFailover is the same for a node that accepts connections: it is frozen, or its line half works.
	halfLineFailover = time.Minute
	// activeTimeout is how long a subscriber stays at a frozen node: ACTIVE_LQ_RCV_TIMEOUT of RFC 7653.
	activeTimeout = 2 * time.Minute
)

const (
	// maxStaleness is how old a complete answer may be: read.max_staleness (docs/reference/configuration.md), and a second for the query.
	maxStaleness = 11 * time.Second
	// offerTime is how long an agent may take to bring a change into every complete answer after an outage: maxStaleness, and its pause between two
	// attempts (docs/failures.md, After the outage).
	offerTime = maxStaleness + 4*time.Second
	// askPause is how often an agent asks Kea for its subnets and its partner (docs/kea.md).
	askPause = 10 * time.Second
	// linkDelivery is how long an agent may take to bring a new subnet of Kea into every complete answer.
	linkDelivery = askPause + offerTime
	// longestRefusal is how long a node may wait for a leader before it gives partial answers (docs/failures.md, Partial answers).
	longestRefusal = 20 * time.Second
	// slowestDisk is the longest time for a sync with which a node counts as well (docs/requirements.md).
	slowestDisk = 500 * time.Millisecond
	// lateExpiry is by how much a lease may end late (docs/internals/lease-ends.md, Overdue leases).
	lateExpiry = 20 * time.Second
	// keptEnds is for how long nodes report ended leases: active.catch_up, less a keepalive (docs/internals/protocol.md, Subscriptions).
	keptEnds = 9 * time.Minute
	// longestWatch is how long a source counts as watched after its last agent has gone: 5 s after the leader has missed it for 2 s
	// (docs/failures.md, While no agent watches).
	longestWatch = 7*time.Second + roundingSlack
	// leaderStep is how far a new leader may move cluster time towards the clocks of the nodes (docs/failures.md, Wrong clocks).
	leaderStep = 10 * time.Second
	// roundingSlack is by how much a lease may end early, because servers and answers have whole seconds.
	roundingSlack = 3 * time.Second
)

// excuse is a reason that the manual gives for a wrong or missing answer. Empty: there is none.
type excuse string

// hasOffered reports whether a complete answer must have what a server did at t, even if it is the first after an outage of the nodes'
// processes: that answer waits for the agents (docs/failures.md, After the outage).
func (w *world) hasOffered(s *server, t, asked time.Time) bool {
	worksNow := slices.ContainsFunc(w.majorities[:], func(m spell) bool { return m.covers(time.Now()) })
	isQuiet := asked.Sub(w.nodeTrouble) > halfLineFailover && !slices.ContainsFunc(w.nodes[:], w.mayDetainAgent)
	return s.writesFile() && worksNow && isQuiet && asked.Sub(t) > offerTime && w.agents[s.index].offering.covers(asked.Add(-failover))
}

// mayDetainAgent reports whether an agent may wait at a node for longer than answers wait for the agent.
func (w *world) mayDetainAgent(n *node) bool {
	isCutOff := func(m *node) bool { return m.process != nil && !w.reaches(n.program, m.program, raftPort, grpcPort) }
	return n.process != nil && (!n.isWell() || n.disk.Load().delay > wellDisk || slices.ContainsFunc(w.nodes[:], isCutOff))
}

// anyServer reports whether f is true for a server of the pair.
func (p *pair) anyServer(f func(*server) bool) bool { return slices.ContainsFunc(p.servers[:], f) }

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

// excuseWrongLease returns why an answer may have a lease in use at a former port, or a former lease of its address.
func (p *pair) excuseWrongLease(l *lease, h holder) excuse {
	if p.dhcpd && h.client == l.client && h.port == 0 && l.lapsed && !p.agreesOn(l) { // docs/isc-dhcpd.md, A failover pair
		return "the lease has run out in the cluster, and only the partner of its dhcpd has reported it since"
	}
	if l.rival != nil && h.client == l.rival.client && (l.renewed.Before(l.rival.renewed) || !p.agreesOn(l)) { // docs/internals/lease-ends.md
		return "the address was given to two clients, and the newest transaction wins"
	}
	hasDeliveredNewest := func(s *server) bool { return s.hasNewest(l) && s.hasDelivered(s.records[l.address].written) }
	if h.client == l.client && !l.wiped.IsZero() && !p.anyServer(hasDeliveredNewest) { // docs/internals/lease-ends.md
		return "an operator has deleted the lease at one server, and only the other's older copy has come since"
	}
	if p.mayBeMisordered(l) { // docs/failures.md, Wrong clocks
		return "a wrong clock has dated a lease of the address, and the servers have not both had a renewal since"
	}
	return p.excuseLostLease(l)
}

// mayBeMisordered reports whether the cluster may have had to order the leases of an address by their wrong dates. A grant or a move that its
// agent sees live needs no date (docs/failures.md, Wrong clocks).
func (p *pair) mayBeMisordered(l *lease) bool {
	return p.skewed[l.address] && !p.troubled.Before(l.moved.Add(-time.Second))
}

// excuseLostLease returns why an answer may lack a lease in use.
func (p *pair) excuseLostLease(l *lease) excuse {
	w, isGivenUp := p.world, !l.givenUp.IsZero()
	mayLackRenewal := time.Since(l.renewed) < roundingSlack // it has come during the query
	switch {
	case w.mayEndEarly(l.until), isGivenUp && w.mayEndEarly(l.shownUntil), mayLackRenewal && w.mayEndEarly(l.formerUntil): // docs/failures.md, Wrong clocks
		return "cluster time runs up to a tenth fast while it follows the clocks of the nodes"
	case isGivenUp && l.mayBeEnded: // docs/maintenance.md, Take one server of a pair down; docs/ipv4.md, The promise
		return "an operator has deleted the lease, or has said that its server does not count"
	case isGivenUp && time.Until(l.shownUntil) < roundingSlack: // docs/ipv4.md, The promise
		return "the servers have lost the lease or its renewal before the cluster had it"
	case isGivenUp && l.overwrittenBy != nil && time.Until(l.overwrittenBy.expires) < roundingSlack: // docs/failures.md, Wrong clocks
		return "a wrong clock has made the servers go back to an earlier customer, whose lease has run out"
	case p.wasReadAhead(l): // docs/failures.md, Wrong clocks
		return "only an agent whose clock was ahead has read the lease"
	case p.isOnlyGrantedAgain(l): // docs/internals/lease-ends.md
		return "one server has deleted the lease, and the cluster cannot know yet that the other has granted it too"
	}
	return ""
}

// mayBeWithheld reports whether an IPv4 lease may have ended without its address being called free: one server has deleted it, and the agent of
// the other has not delivered it before the node n fell behind (docs/internals/lease-ends.md).
func (p *pair) mayBeWithheld(l *lease, n *node) bool {
	return p.ipv4 && l.mayBeEnded && p.anyServer(func(s *server) bool {
		r := s.records[l.address]
		mayHaveRunOut := time.Since(s.delivered) > p.world.settings.lifetime/3 // the version that was delivered
		hasMissedReport := !n.upToDate.covers(time.Now()) && n.lastComplete.Before(s.resumed)
		return r.lease == l && (hasMissedReport || !s.hasDelivered(r.since) || (mayHaveRunOut && !s.hasDelivered(r.written)))
	})
}

// hasDelivered reports whether even the slowest answer that ends now was asked for after the cluster had to have what the server did at t.
func (s *server) hasDelivered(t time.Time) bool {
	return t.Before(s.delivered) && time.Since(s.resumed) > bulkPatience && time.Since(t) > bulkPatience+promptly
}

func (s *server) hasUndeliveredLoss() bool { return s.lost.After(s.delivered) }

// seemsOverwrittenAt reports whether Kea's file has an older lease after one that runs at t. An agent that connects then cannot tell a corrected
// clock from a late update of the partner (docs/failures.md, Wrong clocks).
func (s *server) seemsOverwrittenAt(t time.Time) bool {
	return s.pair.isKea() && !s.pair.isSingle() && slices.ContainsFunc(slices.Concat(s.sortedRecords(), s.covering), func(r record) bool {
		return r.covered+r.valid > t.Unix() && r.covered <= t.Add(largestSkew).Unix()
	})
}

// seemsWipedAt reports whether nothing shows an agent that connects at t that a DHCPv4 server's data is old. All leases have run out, and the
// file has no age by a clock that is behind (docs/internals/proofs.md, A source in doubt).
func (s *server) seemsWipedAt(t time.Time) bool {
	wasBehind := s.computer.clockOffset() < 0 || s.computer.behindUntil.After(t)
	return s.pair.ipv4 && wasBehind && !slices.ContainsFunc(s.pair.leases, func(l *lease) bool { return l.began.Before(t) && l.until.After(t) })
}

// seemsNew reports whether a DHCPv6 server has nothing left from the time of its agent's last delivery, as if it had lost its files since
// (docs/internals/lease-ends.md, Overdue leases).
func (s *server) seemsNew() bool {
	isOld := func(r record) bool { return !r.renewed.After(s.delivered) }
	return !s.pair.ipv4 && !s.delivered.IsZero() && s.cleaned.After(s.delivered) && !slices.ContainsFunc(s.sortedRecords(), isOld)
}

// wasReadAhead reports whether a lease may have ended early, because only agents whose clocks were ahead have read its newest transaction.
func (p *pair) wasReadAhead(l *lease) bool {
	return l.readAhead > 0 && time.Until(l.until) < l.readAhead+roundingSlack
}

// isOnlyGrantedAgain reports whether a lease is left only at a server that has granted it again, and whose agent has not delivered that.
func (p *pair) isOnlyGrantedAgain(l *lease) bool {
	s := l.grantedAgain
	return s != nil && l.mayBeEnded && s.partner().records[l.address].lease != l && !s.hasDelivered(s.records[l.address].since)
}

// excuseReleasedLease returns why an answer may still have a released lease that every server has removed.
func (p *pair) excuseReleasedLease(l *lease) excuse {
	wasAway := func(s *server) bool { return s.resumed.After(l.until) }
	wasAwayToTheEnd := func(s *server) bool {
		return wasAway(s) && l.expires.Sub(s.resumed) < p.world.settings.lifetime/6+promptly
	}
	isDownAfterOutage := func(s *server) bool { return wasAway(s) && !s.proves() }
	isAbsent := func(s *server) bool { return !s.hasDelivered(l.until) || (!p.ipv4 && !s.proves()) }
	switch {
	case l.looksLost: // docs/internals/lease-ends.md, If a lease is missing in a resync
		return "the release looks like a loss, because the server or its agent has restarted before it was delivered"
	case p.hadWrongClockSince(l.began): // docs/failures.md, Wrong clocks
		return "the server may have dropped the lease only because its clock was set"
	case !p.ipv4 && p.world.slowDisk.After(l.until) && time.Since(l.until) < time.Minute: // docs/failures.md, disks are slow
		return "a slow disk makes the look late that confirms a release"
	case p.world.recovered.After(l.until): // docs/recovery.md
		return "a recovery may have lost the release"
	case !p.ipv4 && p.anyServer(wasAwayToTheEnd): // docs/internals/lease-ends.md
		return "an agent was away until the released prefix was about to run out"
	case p.keepsExpiredLeases() && l.renewalDue.Before(l.renewed) && p.anyServer(wasAway): // the same, and Overdue leases
		return "the version that the cluster has was about to run out, and is overdue after a loss"
	case !p.ipv4 && p.anyServer(isDownAfterOutage): // the same
		return "an agent has delivered the release late, and cannot confirm it because its Kea is down"
	case p.anyServer(isAbsent) && l.unseenLoss, // docs/internals/lease-ends.md
		p.anyServer(func(s *server) bool {
			return s.partner().resumed.After(l.until) && s.delivered.Before(s.partner().resumed.Add(-failover))
		}):
		return "the absent server may have the lease too"
	}
	return ""
}

// keepsExpiredLeases reports whether DHCPv6 leases that run out stay, because of a loss (docs/internals/lease-ends.md, Overdue leases).
func (p *pair) keepsExpiredLeases() bool {
	return !p.ipv4 && (time.Since(p.lossReported) < p.world.settings.lifetime+lateExpiry || p.anyServer((*server).hasUndeliveredLoss))
}

// excuseExpiredLease returns why an answer may still have a lease that has run out, although both agents have looked since.
func (p *pair) excuseExpiredLease(l *lease) excuse {
	w := p.world
	switch {
	case p.keepsExpiredLeases():
		return "a server has lost its data, so the lease may have been renewed"
	case p.hadWrongClockSince(l.began), p.hasInFuture(l): // docs/failures.md, Wrong clocks
		return "a server's clock was wrong, so the lease may stay for one more lifetime"
	case w.hasHadWrongNodeClock() && time.Since(l.expires) < w.settings.lifetime/10+lateExpiry+bulkPatience: // the same
		return "cluster time runs up to a tenth slow while it follows the clocks of the nodes"
	case w.hasHadWrongNodeClock() && w.allDown.After(l.renewed): // the same
		return "cluster time has stood still while all nodes were down, because their clocks disagree"
	case p.anyServer(func(s *server) bool { return !s.proves() }): // docs/internals/lease-ends.md, Overdue leases
		return "an agent cannot read its server, so the lease is overdue"
	}
	return ""
}

// longestTransit returns for how long the report of a transaction at t may have been on its way. Its lease may last that much longer
// (docs/internals/agents.md).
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

// excuseWrongTime returns why an answer may end a lease so much later than its server does (docs/failures.md, Wrong clocks).
func (p *pair) excuseWrongTime(l *lease, late time.Duration) excuse {
	w := p.world
	hasDrifted := late.Abs() < w.settings.lifetime/10+leaderStep+p.longestTransit(l.renewed)
	switch {
	case p.hadWrongClockSince(l.renewed.Add(-w.settings.lifetime)), late > 0 && p.hasInFuture(l):
		return "a server's wrong clock has moved the end of the lease"
	case w.hasHadWrongNodeClock() && (hasDrifted || slices.ContainsFunc(w.nodes[:], func(n *node) bool { return n.started.After(l.renewed) })):
		return "a node's wrong clock has moved the end of the lease"
	}
	return p.excuseLostLease(l)
}

// hasInFuture reports whether a server has a lease that was dated far into the future. Each resync lists it again (docs/failures.md, Wrong clocks).
func (p *pair) hasInFuture(l *lease) bool {
	return p.anyServer(func(s *server) bool {
		r := s.records[l.address]
		return r.lease == l && r.stamp >= r.renewed.Add(p.world.settings.lifetime).Unix()
	})
}

// hadWrongClockSince reports whether the clock of a server was wrong at some instant since t.
func (p *pair) hadWrongClockSince(t time.Time) bool {
	return p.anyServer(func(s *server) bool {
		return s.computer.clockOffset() != 0 || s.computer.clockSet.Add(roundingSlack).After(t)
	})
}

// excuseStaleRoute returns why a router may keep a lease that the cluster has ended (docs/details/routes.md, Routes that no lease confirms).
func (w *world) excuseStaleRoute(f *follower, l *lease) excuse {
	hasOnlyCopyEnded := (l.released && !l.isRemovedEverywhere()) || (!l.released && !l.givenUp.IsZero() && l.mayBeEnded)
	switch {
	case f != w.router.routes:
	case f.missedEnds.After(l.began):
		return "the cluster has forgotten the end of the lease, so its route stays until it would have run out"
	case hasOnlyCopyEnded && time.Since(l.expires) < w.settings.lifetime: // it may have been overdue
		return "only a server's older copy has ended, so the route stays until the lease would have run out"
	}
	return ""
}

// mayEndEarly reports whether a node may already have ended a lease that lasts until t, because cluster time has followed a wrong clock
// (docs/failures.md, Wrong clocks).
func (w *world) mayEndEarly(t time.Time) bool {
	var early time.Duration
	switch w.countWrongNodeClocks() {
	case 0:
		return false
	case 1:
		early = leaderStep
	default:
		early = leaderStep + w.settings.lifetime/10
	}
	return !t.IsZero() && time.Until(t) < early
}

// isOverdueByJump reports whether an IPv4 lease may be withheld, because cluster time has jumped forward and an agent has not reported since
// (docs/failures.md, Wrong clocks).
func (p *pair) isOverdueByJump(l *lease) bool {
	jumped := p.world.jumped
	return p.ipv4 && l.began.Before(jumped) && p.anyServer(func(s *server) bool { return !s.hasDelivered(jumped) })
}

// takesForRunOut reports whether a node that has started alone may take a lease that lasts until t for run out, because its clock is ahead
// (docs/failures.md, Wrong clocks).
func (n *node) takesForRunOut(t time.Time) bool {
	return !t.IsZero() && n.lastComplete.Before(n.started) && time.Until(t) < n.computer.clockOffset()+roundingSlack
}

// countWrongNodeClocks returns how many nodes have had a clock whose error cluster time may still be correcting: at most a minute, by a tenth.
func (w *world) countWrongNodeClocks() (count int) {
	for _, n := range w.nodes {
		if n.computer.clockOffset() != 0 || time.Since(n.computer.clockSet) < 10*time.Minute+w.settings.lifetime {
			count++
		}
	}
	return count
}

func (w *world) hasHadWrongNodeClock() bool { return w.countWrongNodeClocks() > 0 }

// noteClocks records how much too old a server's copy of a lease looks by its clock, while the cluster does not have that transaction. It also
// ends the excuse for a wrong stamp, when both servers have a right one.
func (p *pair) noteClocks() {
	for _, s := range p.servers {
		for address, r := range s.records {
			l, stampError := r.lease, time.Unix(r.stamp, 0).Sub(r.renewed.Truncate(time.Second))
			if l.shownUntil.Add(roundingSlack).Before(l.until) && s.hasNewest(l) {
				l.readAhead = max(l.readAhead, s.computer.clockOffset()-stampError)
			}
			isLost := func(x *lease) bool { return x.address == address && !x.givenUp.IsZero() && (x == l || x.inUse()) }
			if s.computer.clockOffset() < 0 && (slices.ContainsFunc(p.leases, isLost) || s.hasLostOnlyReport(l)) { // older data looks new by this clock
				p.skewed[address] = true
			}
			if p.skewed[address] && stampError == 0 && l.inUse() && p.agreesOn(l) && !p.mayLookRenewed(l) {
				delete(p.skewed, address)
				l.skewEnded = time.Now()
			}
		}
	}
}

// mayLookRenewed reports whether an earlier lease is dated after l, and an agent has delivered it only when that date looked true. It is then
// the same as a new transaction, and only the next renewal corrects it (docs/failures.md, Wrong clocks).
func (p *pair) mayLookRenewed(l *lease) bool {
	const pairSkew = time.Minute // the clocks of a working pair may differ so much
	stamp := p.wrongStamps[l.address]
	return stamp.After(l.renewed) && p.anyServer(func(s *server) bool { return s.resumed.After(l.renewed) && stamp.Before(s.resumed.Add(pairSkew)) })
}

// hasLostOnlyReport reports whether the server has lost the newest transaction or move of a lease, and no other server's agent has delivered it.
func (s *server) hasLostOnlyReport(l *lease) bool {
	hasReported := func(other *server) bool {
		r := other.records[l.address]
		return other.hasNewest(l) && r.written.Before(other.delivered) && r.port != 0 // dhcpd's partner cannot confirm a port
	}
	hasLostMove := s.lost.After(l.moved) && s.records[l.address].renewed.Before(l.moved) && s.partner().delivered.Before(l.moved)
	return l.inUse() && (s.lost.After(l.renewed) || hasLostMove) && !s.hasNewest(l) && !s.pair.anyServer(hasReported)
}

// agreesOn reports whether both servers have the newest transaction of a lease, and their agents have delivered it.
func (p *pair) agreesOn(l *lease) bool {
	return !p.anyServer(func(s *server) bool { return !s.hasNewest(l) || !s.hasDelivered(s.records[l.address].written) })
}

// excuseRefusal returns why a node may give routers nothing.
func (w *world) excuseRefusal(n *node) excuse {
	switch recently := time.Now().Add(-bulkPatience); {
	case !n.worksSince(recently):
		return "the node starts, stops or is frozen"
	case n.disk.Load().full: // docs/failures.md, a node's disk is full
		return "the node's disk is full"
	case n.lastComplete.IsZero(): // docs/failures.md, Partial answers
		return "the node is new or recovered, and has not been up to date since"
	case time.Since(n.lastComplete) > w.settings.maxIsolation-time.Minute: // the same
		return "read.max_isolation has passed"
	case n.lastComplete.Before(n.started) && time.Since(n.lastComplete)+n.computer.clockOffset() > w.settings.maxIsolation-time.Minute: // the same
		return "read.max_isolation has passed by the clock of a node that has started alone"
	}
	return ""
}

// proves reports whether the agent of a server has been able to look at it, and to tell the cluster, during a whole query.
func (s *server) proves() bool {
	agent := s.pair.world.agents[s.index]
	hasListed := s.state != stopped && time.Since(s.started) > askPause+bulkPatience
	hasFile := s.state != stopped || s.fileSize() > 0
	return hasFile && s.writesFile() && agent.served.hasLasted(bulkPatience) && (s.pair.dhcpd || hasListed)
}

// excuseIncomplete returns why an answer may be partial, or missing. All reasons of DHCPv4 are in docs/internals/proofs.md, A source in doubt.
func (w *world) excuseIncomplete(a *answer) excuse {
	p, n := a.pair, a.node
	switch {
	case !n.upToDate.covers(a.asked): // docs/failures.md, Partial answers
		return "the node has no working majority, or that is changing"
	case a.only.IsValid() && n.isTooSlowForUDP():
		return "the node's disk is too slow to catch up while a query over UDP waits"
	case !p.ipv4 && !p.anyServer(func(s *server) bool { return s.proves() && !s.inMaintenance }): // the same, While no agent watches
		return "no agent watches"
	case !p.ipv4:
		return ""
	case slices.ContainsFunc(w.nodes[:], func(m *node) bool { return m.leads() && !w.reaches(n.program, m.program, grpcPort) }):
		return "the node cannot ask the leader for a look"
	case p.anyServer(func(s *server) bool { return !s.proves() && !s.isExempt() }):
		return "an agent cannot look at its server"
	case !p.anyServer((*server).proves):
		return "no server counts"
	case w.longestSync() > wellDisk:
		return "a slow disk makes looks late"
	case p.anyServer((*server).hasUndeliveredLoss), time.Since(p.lossReported) < p.longestLease()+bulkPatience:
		return "a server may have lost leases that no agent has read"
	case p.isDisputed(a):
		return "a server still has a lease that has ended at the other"
	}
	return ""
}

// isTooSlowForUDP reports whether a node may need longer to catch up than a query over UDP waits (docs/failures.md, disks are slow).
func (n *node) isTooSlowForUDP() bool { return n.disk.Load().delay > slowestDisk/2 }

// longestLease returns how long a doubt may last (docs/internals/proofs.md, A source in doubt). A lease in dhcpd's file can have its start by
// one server's clock, and its end by the other's. Or a restored partner has overwritten its start with an earlier one.
func (p *pair) longestLease() time.Duration { return p.world.settings.lifetime + p.overhang }

// isDisputed reports whether the query concerns an address with two clients, or a lease that has ended although a server has not removed it before it ran out.
func (p *pair) isDisputed(a *answer) bool {
	return slices.ContainsFunc(p.leases, func(l *lease) bool {
		if a.covers(l) && l.rival != nil && a.asked.Sub(l.expires) < lateExpiry {
			return true
		}
		if a.covers(l) && !l.inUse() && (p.hasInFuture(l) || p.hasByLateClock(l)) {
			return true
		}
		if !a.covers(l) || l.inUse() || a.asked.Sub(l.expires) > lateExpiry {
			return false
		}
		return !l.released || l.looksLost || !l.isRemovedEverywhere()
	})
}

// hasByLateClock reports whether a running server whose clock is behind still has a lease in force (docs/failures.md, Wrong clocks).
func (p *pair) hasByLateClock(l *lease) bool {
	return p.anyServer(func(s *server) bool {
		r := s.records[l.address]
		return r.lease == l && s.state != stopped && s.computer.clockOffset() < 0 && !s.hasRunOut(r)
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
