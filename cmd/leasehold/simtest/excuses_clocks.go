package simtest

import "time"

// This file says what wrong clocks may have done (docs/failures.md, Wrong clocks).

// noteClocks marks each address whose lease was dated or read by a server's wrong clock. The mark stays until both agents have delivered a later
// renewal.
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

// stampError returns how far ahead the server's clock was when it dated the record; 0 for no record.
func (r record) stampError() time.Duration {
	if r.lease == nil {
		return 0
	}
	return seconds(r.stamp - r.renewed.Unix())
}

// noteReadAhead records by how much a server's clock overstates the age of a lease's newest transaction. It does so only while the cluster lacks
// that transaction.
func (p *pair) noteReadAhead(l *lease) {
	for _, s := range p.servers {
		if l.shownUntil.Add(roundingSlack).Before(l.until) && s.hasNewest(l) {
			l.readAhead = max(l.readAhead, s.computer.clockOffset()-s.records[l.address].stampError())
		}
	}
}

// wasReadAhead reports whether a lease may have ended early, because only agents whose clocks were ahead have read its newest transaction.
func (l *lease) wasReadAhead() bool {
	return l.readAhead > 0 && time.Until(l.until) < l.readAhead+roundingSlack
}

// mayBeMisordered reports whether the cluster may have had to order the leases of an address by their wrong dates. The cluster needs no date if an
// agent sees the grant or the move as it happens.
func (p *pair) mayBeMisordered(l *lease) bool {
	return p.misdated[l.address] && !p.troubled.Before(l.moved.Add(-time.Second))
}

// hadWrongClockSince reports whether the clock of a server was wrong at some instant since t.
func (p *pair) hadWrongClockSince(t time.Time) bool {
	return p.anyServer(func(s *server) bool {
		return s.computer.clockOffset() != 0 || s.computer.clockSet.Add(roundingSlack).After(t)
	})
}

// hasInFuture reports whether a server has a lease that was dated far into the future. Each resync lists it again.
func (p *pair) hasInFuture(l *lease) bool {
	return p.anyServer(func(s *server) bool {
		r := s.records[l.address]
		return r.lease == l && r.stamp >= r.renewed.Add(p.world.settings.lifetime).Unix()
	})
}

// hasByLateClock reports whether a running server whose clock is behind still has a lease in force.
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

// mayHaveEndedByDrift is mayEndEarly for each version of a lease that may be the cluster's newest.
func (p *pair) mayHaveEndedByDrift(l *lease) bool {
	w := p.world
	switch {
	case l.isGivenUp() && w.mayEndEarly(l.shownUntil):
		return true
	case time.Since(l.renewed) < roundingSlack && w.mayEndEarly(l.formerUntil): // the renewal has come during the query
		return true
	}
	return w.mayEndEarly(l.until)
}

// mayDriftBy reports whether cluster time may have gained or lost so much during one lease.
func (w *world) mayDriftBy(d time.Duration) bool {
	return w.hasHadWrongNodeClock() && d < w.settings.lifetime/10+leaderStep
}

// mayHaveLostTimeSince reports whether all nodes were down at once after t, and wrong clocks may have hidden the length of that outage.
func (w *world) mayHaveLostTimeSince(t time.Time) bool {
	return w.hasHadWrongNodeClock() && w.allDown.After(t)
}

// isOverdueByJump reports whether an IPv4 lease may be withheld, because cluster time has jumped forward and an agent has not reported since.
func (p *pair) isOverdueByJump(l *lease) bool {
	jumped := p.world.jumped
	return p.ipv4 && l.began.Before(jumped) && p.anyServer(func(s *server) bool { return !s.hasDelivered(jumped) })
}

// ownClockError returns by how much a node is wrong about the time, if it has not been up to date since its start.
func (n *node) ownClockError() time.Duration {
	if n.lastComplete.Before(n.started) {
		return max(n.computer.clockOffset(), 0)
	}
	return 0
}

// takesForRunOut reports whether a node that has started alone may believe that a lease has run out. The lease lasts until t.
func (n *node) takesForRunOut(t time.Time) bool {
	return !t.IsZero() && n.ownClockError() > 0 && time.Until(t) < n.ownClockError()+roundingSlack
}
