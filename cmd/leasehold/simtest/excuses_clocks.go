package simtest

import "time"

// This file decides which errors in an answer a wrong clock can explain (docs/failures.md, Wrong clocks).

// noteClocks adds the address of a lease to p.misdated if a server's clock is wrong now, or was wrong when the server wrote the lease's timestamp. The address
// stays in p.misdated until both agents have delivered a later renewal.
func (p *pair) noteClocks() {
	hasWrongClock := p.anyServer(func(s *server) bool { return s.computer.clockOffset() != 0 })
	for _, l := range p.leases {
		hasWrongStamp := p.anyServer(func(s *server) bool { return s.records[l.address].stampError() != 0 })
		switch {
		case hasWrongClock, hasWrongStamp:
			p.misdated[l.address] = true
		case p.misdated[l.address] && l.inUse() && !p.hadWrongClockSince(l.renewed) && p.agreesOn(l):
			delete(p.misdated, l.address)
			l.corrected = time.Now()
		}
		p.noteReadAhead(l)
	}
}

// stampError returns how far the server's clock was ahead when the server wrote the record's timestamp. It returns 0 for an empty record.
func (r record) stampError() time.Duration {
	if r.lease == nil {
		return 0
	}
	return seconds(r.stamp - r.renewed.Unix())
}

// noteReadAhead updates l.readAhead. If a server's clock is ahead, the newest transaction of the lease looks older to the agent than it is, and readAhead
// is the largest such error. The field is updated only while the cluster does not have that transaction yet.
func (p *pair) noteReadAhead(l *lease) {
	for _, s := range p.servers {
		if l.shownUntil.Add(roundingSlack).Before(l.until) && s.hasNewest(l) {
			l.readAhead = max(l.readAhead, s.computer.clockOffset()-s.records[l.address].stampError())
		}
	}
}

// wasReadAhead reports whether the cluster may have ended the lease early because of a wrong clock. This can happen if only agents whose clocks were ahead
// have read the lease's newest transaction.
func (l *lease) wasReadAhead() bool {
	return l.readAhead > 0 && time.Until(l.until) < l.readAhead+roundingSlack
}

// mayBeMisordered reports whether the cluster may have used wrong timestamps to decide which lease of an address is the newest. The cluster does not need
// the timestamps if an agent sees the grant or the move as it happens.
func (p *pair) mayBeMisordered(l *lease) bool {
	return p.misdated[l.address] && !p.troubled.Before(l.moved.Add(-time.Second))
}

// hadWrongClockSince reports whether the clock of a server was wrong at some instant since t.
func (p *pair) hadWrongClockSince(t time.Time) bool {
	return p.anyServer(func(s *server) bool {
		return s.computer.clockOffset() != 0 || s.computer.clockSet.Add(roundingSlack).After(t)
	})
}

// hasInFuture reports whether a server has the lease l with a timestamp far in the future. The agent sends such a lease again in each resync.
func (p *pair) hasInFuture(l *lease) bool {
	return p.anyServer(func(s *server) bool {
		r := s.records[l.address]
		return r.lease == l && r.stamp >= r.renewed.Add(p.world.settings.lifetime).Unix()
	})
}

// hasByLateClock reports whether a running server still treats the lease l as active, and that server's clock is behind.
func (p *pair) hasByLateClock(l *lease) bool {
	return p.anyServer(func(s *server) bool {
		r := s.records[l.address]
		return r.lease == l && s.state != stopped && s.computer.clockOffset() < 0 && !s.hasRunOut(r)
	})
}

// countWrongNodeClocks returns how many nodes have a wrong clock, or had one so recently that cluster time may still be off. Cluster time corrects
// an error of at most a minute, by running 10 % fast or slow.
func (w *world) countWrongNodeClocks() (count int) {
	for _, n := range w.nodes {
		if n.computer.clockOffset() != 0 || time.Since(n.computer.clockSet) < 10*time.Minute+w.settings.lifetime {
			count++
		}
	}
	return count
}

func (w *world) hasHadWrongNodeClock() bool { return w.countWrongNodeClocks() > 0 }

// mayEndEarly reports whether a node may already have ended a lease that lasts until t, because cluster time has followed a wrong clock.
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

// mayHaveEndedByDrift reports whether the cluster may have ended the lease early, because cluster time has followed a wrong clock. It also checks the lease's
// earlier end times, in case the last renewal has not reached the cluster.
func (p *pair) mayHaveEndedByDrift(l *lease) bool {
	w := p.world
	switch {
	case l.isGivenUp() && w.mayEndEarly(l.shownUntil):
		return true
	case time.Since(l.renewed) < roundingSlack && w.mayEndEarly(l.formerUntil): // the renewal happened during the query, so the answer may use the former end
		return true
	}
	return w.mayEndEarly(l.until)
}

// mayDriftBy reports whether wrong clocks of nodes may have shifted cluster time by as much as d, during the lifetime of one lease.
func (w *world) mayDriftBy(d time.Duration) bool {
	return w.hasHadWrongNodeClock() && d < w.settings.lifetime/10+leaderStep
}

// mayHaveLostTimeSince reports whether all nodes were down at once after t, and wrong clocks may have hidden the length of that outage.
func (w *world) mayHaveLostTimeSince(t time.Time) bool {
	return w.hasHadWrongNodeClock() && w.allDown.After(t)
}

// isOverdueByJump reports whether an answer may omit an IPv4 lease because cluster time has jumped forward. This is allowed until every agent has reported
// again after the jump.
func (p *pair) isOverdueByJump(l *lease) bool {
	jumped := p.world.jumped
	return p.ipv4 && l.began.Before(jumped) && p.anyServer(func(s *server) bool { return !s.hasDelivered(jumped) })
}

// ownClockError returns how far a node's clock is ahead. It returns 0 if the node has been up to date with the cluster since its start, because the node then
// does not rely on its own clock.
func (n *node) ownClockError() time.Duration {
	if n.lastComplete.Before(n.started) {
		return max(n.computer.clockOffset(), 0)
	}
	return 0
}

// takesForRunOut reports whether the node may believe that a lease has run out, although the lease lasts until the time t. This can happen if the node has
// started without the other nodes, and its own clock is ahead.
func (n *node) takesForRunOut(t time.Time) bool {
	return !t.IsZero() && n.ownClockError() > 0 && time.Until(t) < n.ownClockError()+roundingSlack
}
