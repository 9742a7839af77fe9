package simtest

import (
	"slices"
	"time"
)

// This file has all that the judges let pass: the times that they allow, and their excuses. Each names the place where the manual states it.

const (
	// maxStaleness is how old a complete answer may be: read.max_staleness (docs/reference/configuration.md), and a second for the query.
	maxStaleness = 11 * time.Second
	// delivery is how long an agent may take to bring a change into every complete answer: maxStaleness, and its pause between two attempts
	// (docs/internals/agents.md, While the cluster is down).
	delivery = maxStaleness + 4*time.Second
	// settling is how long an agent or a router may stay with a node that has stopped answering without closing the connection: it waits 30 s
	// for each (docs/internals/agents.md, docs/routes.md).
	settling = 75 * time.Second
	// askPause is how often an agent asks Kea for its subnets and its partner (docs/kea.md).
	askPause = 10 * time.Second
	// linkDelivery is how long an agent may take to bring a new subnet of Kea into every complete answer.
	linkDelivery = askPause + delivery
	// longestRefusal is how long a node may wait for a leader before it gives partial answers (docs/failures.md, Partial answers).
	longestRefusal = 20 * time.Second
	// catchingUp is how long working nodes may take to elect a leader and to give complete DHCPv6 answers, whatever the agents do (docs/failures.md).
	catchingUp = 30 * time.Second
	// roundingSlack is by how much a lease may end early, because servers and answers have whole seconds.
	roundingSlack = 3 * time.Second
)

// excuse is a reason that the manual gives for a wrong or missing answer. Empty: there is none.
type excuse string

// hasDelivered reports whether the agent of a server has had the time, the lines and a cluster to deliver, by the instant asked, what the server did at t.
func (w *world) hasDelivered(s *server, t, asked time.Time) bool {
	return w.hasOffered(s, t, asked) && len(w.nodesWorkingSince(asked.Add(-delivery))) > len(w.nodes)/2
}

// hasOffered is hasDelivered without the cluster. It is enough for a complete answer, because after an outage that waits for the agents
// (docs/failures.md, After the outage).
func (w *world) hasOffered(s *server, t, asked time.Time) bool {
	agent := w.agents[s.index]
	cutOff := slices.ContainsFunc(w.nodes[:], func(n *node) bool {
		return !n.computer.off && !w.network.isWhole(agent.computer.machine, n.computer.machine, grpcPort)
	})
	working := w.nodesWorkingSince(time.Now())
	canCommit := slices.ContainsFunc(working, func(a *node) bool { // otherwise each new leader needs 15 s to find that out (docs/failures.md)
		return slices.ContainsFunc(working, func(b *node) bool { return a != b && w.connectsNodes(a, b) })
	})
	return asked.Sub(t) > delivery && agent.worksSince(asked.Add(-delivery)) && asked.Sub(w.trouble) > settling && !cutOff && canCommit
}

// nodesWorkingSince returns the nodes that have run without a break since t.
func (w *world) nodesWorkingSince(t time.Time) []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes[:]), func(n *node) bool { return !n.worksSince(t) })
}

// hasHadTimeToCatchUp reports whether a node has belonged, for long enough, to a majority whose disks work, and whose nodes hear the same others.
// Behind a line that half works, a node may stay behind a leader that works (docs/failures.md, Partial answers).
func (w *world) hasHadTimeToCatchUp(n *node, asked time.Time) bool {
	well := slices.DeleteFunc(w.nodesWorkingSince(asked.Add(-catchingUp)), func(m *node) bool {
		return *m.disk.Load() != disk{delay: wellDisk} || !w.connectsNodes(n, m)
	})
	for _, other := range w.nodes {
		hears := func(m *node) bool { return w.connectsNodes(m, other) }
		if slices.ContainsFunc(well, hears) && slices.ContainsFunc(well, func(m *node) bool { return !hears(m) }) {
			return false
		}
	}
	return slices.Contains(well, n) && len(well) > len(w.nodes)/2 && asked.Sub(w.trouble) > catchingUp && !w.network.hasHalfLine()
}

func (w *world) connectsNodes(a, b *node) bool {
	x, y := a.computer.machine, b.computer.machine
	return a == b || w.network.isWhole(x, y, raftPort) && w.network.isWhole(x, y, grpcPort)
}

// hasDeliveredRelease reports whether every server that has had a lease has removed it, and its agent has delivered that. An agent that has
// started later cannot tell a release from a loss (docs/internals/lease-ends.md, If a lease is missing in a resync).
func (w *world) hasDeliveredRelease(l *lease, asked time.Time) bool {
	for s, at := range l.removed {
		if at.IsZero() || !w.hasDelivered(s, at, asked) || !w.agents[s.index].worksSince(at.Add(-delivery)) {
			return false
		}
	}
	return true
}

// hasHadTimeToAsk reports whether a program on the router has reached a node that answers, for long enough.
func (w *world) hasHadTimeToAsk(f *follower, n *node) bool {
	long := time.Now().Add(-settling)
	return f.worksSince(long) && n.worksSince(long) && !n.answers.IsZero() && n.answers.Before(long) && w.trouble.Before(long) &&
		w.network.isWhole(f.computer.machine, n.computer.machine, leasequeryPort)
}

// noteGivenUp marks the leases whose newest renewal no server has that still counts. It is called when an operator has wiped a server, deleted
// its files, or told the cluster that it is down; and when such a server serves before the cluster has heard of its return.
func (p *pair) noteGivenUp(leases ...*lease) {
	for _, l := range leases {
		l.mayBeEnded = l.mayBeEnded || slices.ContainsFunc(p.servers[:], func(s *server) bool { return s.inMaintenance })
		l.givenUp = l.givenUp || !slices.ContainsFunc(p.servers[:], func(s *server) bool {
			r := s.records[l.address]
			return !s.inMaintenance && r.lease == l && r.renewed.Equal(l.renewed)
		})
	}
}

// excuseWrongLease returns why an answer may have a lease in use at a former port, or a former lease of its address.
func (p *pair) excuseWrongLease(l *lease) excuse {
	switch {
	case l.givenUp: // docs/maintenance.md, Take one server of a pair down; docs/ipv4.md, The promise
		return "no server that counts has the lease"
	case l.wrongClock && !p.agreesOn(l): // docs/failures.md, Wrong clocks
		return "the servers disagree about a lease that has the time of a wrong clock"
	case p.wasReadAhead(l): // the same
		return "an agent whose clock was ahead has read the lease first"
	case p.isOnlyGrantedAgain(l): // docs/internals/lease-ends.md
		return "one server has deleted the lease, and the cluster cannot know yet that the other has granted it too"
	}
	return ""
}

// excuseLostLease returns why an answer may lack a lease in use.
func (p *pair) excuseLostLease(l *lease) excuse {
	switch {
	case p.world.mayEndEarly(l.until): // docs/failures.md, Wrong clocks
		return "cluster time runs up to a tenth fast while it follows the clocks of the nodes"
	case !p.ipv4 && time.Since(p.proven) > p.world.grace(): // docs/failures.md, Overdue leases
		return "the grace time has passed"
	case l.givenUp && !l.mayBeEnded && !l.wrongClock && time.Until(l.shownUntil) > roundingSlack: // docs/failures.md: a server loses its database
		return ""
	}
	return p.excuseWrongLease(l)
}

// mayBeWithheld reports whether an IPv4 lease may have ended without its address being called free: one server has deleted it, and the agent of
// the other has not delivered it (docs/internals/lease-ends.md).
func (p *pair) mayBeWithheld(l *lease) bool {
	return p.ipv4 && l.mayBeEnded && slices.ContainsFunc(p.servers[:], func(s *server) bool {
		r := s.records[l.address]
		return r.lease == l && !p.world.hasDelivered(s, r.since, time.Now().Add(-bulkPatience))
	})
}

// wasReadAhead reports whether a lease may have ended early, because only agents whose clocks were ahead have read its newest transaction.
func (p *pair) wasReadAhead(l *lease) bool {
	return l.readAhead > 0 && time.Until(l.until) < l.readAhead+roundingSlack && !p.agreesOn(l)
}

// isOnlyGrantedAgain reports whether a lease is left only at a server that has granted it again, and whose agent has not delivered that.
func (p *pair) isOnlyGrantedAgain(l *lease) bool {
	s := l.grantedAgain
	return s != nil && s.partner().records[l.address].lease != l && !p.world.hasDelivered(s, s.records[l.address].since, time.Now().Add(-bulkPatience))
}

// excuseEndedLease returns why an answer may still have a lease that every server has removed.
func (p *pair) excuseEndedLease(l *lease) excuse {
	if !p.dhcpd && slices.ContainsFunc(p.servers[:], func(s *server) bool {
		return s.computer.clockSet.Add(max(s.computer.clockOffset(), 0) + roundingSlack).After(l.began)
	}) { // docs/failures.md, Wrong clocks
		return "Kea may have deleted the lease only because its clock was set"
	}
	if len(p.world.nodesWorkingSince(l.until)) <= len(p.world.nodes)/2 { // docs/internals/lease-ends.md
		return "it was released while the cluster may have been down"
	}
	if l.unseenLoss && slices.ContainsFunc(p.servers[:], func(s *server) bool { return !p.world.hasDelivered(s, l.until, time.Now()) }) { // the same
		return "the absent server may have the lease too"
	}
	return ""
}

// mayEndEarly reports whether a node may already have ended a lease that lasts until t, because cluster time has followed a wrong clock
// (docs/failures.md, Wrong clocks).
func (w *world) mayEndEarly(t time.Time) bool {
	return !t.IsZero() && time.Until(t) < w.settings.lifetime/10 && w.hasHadWrongNodeClock()
}

// takesForRunOut reports whether a node that has started alone may take a lease that lasts until t for run out, because its clock is ahead
// (docs/failures.md, Wrong clocks).
func (n *node) takesForRunOut(t time.Time) bool {
	return !t.IsZero() && n.lastComplete.Before(n.started) && time.Until(t) < n.computer.clockOffset()+roundingSlack
}

// hasHadWrongNodeClock reports whether cluster time may still be correcting the error of a node's clock: at most a minute, by a tenth.
func (w *world) hasHadWrongNodeClock() bool {
	return slices.ContainsFunc(w.nodes[:], func(n *node) bool {
		return n.computer.clockOffset() != 0 || time.Since(n.computer.clockSet) < 10*time.Minute+w.settings.lifetime
	})
}

// noteClocks records by how much the clock of a server is ahead while the cluster does not have a lease's newest transaction.
func (p *pair) noteClocks() {
	for _, s := range p.servers {
		for _, r := range s.records {
			if l := r.lease; l.shownUntil.Add(roundingSlack).Before(l.until) {
				l.readAhead = max(l.readAhead, s.computer.clockOffset())
			}
		}
	}
}

// agreesOn reports whether both servers have the newest transaction of a lease, and their agents have delivered it.
func (p *pair) agreesOn(l *lease) bool {
	return !slices.ContainsFunc(p.servers[:], func(s *server) bool {
		r := s.records[l.address]
		return r.lease != l || !r.renewed.Equal(l.renewed) || s.hasRunOut(r) || !p.world.hasDelivered(s, r.written, time.Now().Add(-bulkPatience))
	})
}

// grace returns for how long a lease is kept without news from its server: a day, or as long as a node gives partial answers.
func (w *world) grace() time.Duration {
	return max(24*time.Hour, w.settings.maxIsolation) - time.Minute
}

// excuseRefusal returns why a node may give routers nothing.
func (w *world) excuseRefusal(n *node) excuse {
	switch recently := time.Now().Add(-bulkPatience); {
	case !n.worksSince(recently):
		return "the node starts, stops or is frozen"
	case n.disk.Load().full: // docs/failures.md, a node's disk is full
		return "the node's disk is full"
	case time.Since(n.lastComplete) > w.settings.maxIsolation-time.Minute: // docs/failures.md, Partial answers
		return "read.max_isolation has passed"
	case n.lastComplete.Before(n.started) && time.Since(n.lastComplete)+n.computer.clockOffset() > w.settings.maxIsolation-time.Minute: // the same
		return "read.max_isolation has passed by the clock of a node that has started alone"
	}
	return ""
}
