package simtest

import (
	"slices"
	"time"
)

// This file says when the cluster cannot prove that an answer is complete (docs/ipv4.md, A source in doubt).

// proves reports whether the agent of a server has been able to look at it, and to tell the cluster, during a whole query.
func (s *server) proves() bool {
	agent := s.pair.world.agents[s.index]
	hasListed := s.state != stopped && time.Since(s.started) > askPause+bulkPatience
	hasFile := s.state != stopped || s.fileSize() > 0
	return hasFile && s.writesFile() && agent.served.hasLasted(bulkPatience) && (s.pair.dhcpd || hasListed)
}

// isWatched reports whether all agents that a "no" depends on can look. In DHCPv6 one agent is enough (docs/failures.md, While no agent watches).
func (p *pair) isWatched() bool {
	if !p.ipv4 {
		return p.anyServer(func(s *server) bool { return s.proves() && !s.inMaintenance })
	}
	isMissed := func(s *server) bool { return !s.proves() && !s.isExempt() }
	return p.anyServer((*server).proves) && !p.anyServer(isMissed)
}

func (w *world) isCutOffFromLeader(n *node) bool {
	return slices.ContainsFunc(w.nodes[:], func(m *node) bool { return m.leads() && !w.reaches(n.program, m.program, grpcPort) })
}

// isTooSlowForUDP reports whether a node may need longer to catch up than a query over UDP waits (docs/failures.md, disks are slow).
func (n *node) isTooSlowForUDP() bool { return n.disk.Load().delay > slowestDisk/2 }

// mayHaveLostData reports whether the agents must assume that a server has lost leases or renewals before they read them. Clients may still use such
// leases.
func (p *pair) mayHaveLostData() bool {
	longest := p.world.settings.lifetime + lateExpiry
	if p.ipv4 {
		longest = p.longestLease() + bulkPatience
	}
	return p.anyServer((*server).hasUndeliveredLoss) || time.Since(p.lossReported) < longest
}

func (s *server) hasUndeliveredLoss() bool { return s.lost.After(s.delivered) }

// longestLease returns how long a doubt may last (docs/ipv4.md, A source in doubt). A lease in dhcpd's file can have its start by
// one server's clock, and its end by the other's. Or a restored partner has overwritten its start with an earlier one.
func (p *pair) longestLease() time.Duration { return p.world.settings.lifetime + p.overhang }

// isDisputed reports whether the query concerns an address with two clients, or a lease that has ended and that a server may still have.
func (p *pair) isDisputed(a *answer) bool {
	return slices.ContainsFunc(p.leases, func(l *lease) bool {
		mayRun := a.asked.Sub(l.expires) < lateExpiry
		switch {
		case !a.covers(l):
			return false
		case l.rival != nil && mayRun:
			return true
		case l.inUse():
			return false
		case p.hasInFuture(l), p.hasByLateClock(l):
			return true
		}
		isCleanlyReleased := l.released && !l.isEndUnread && l.isRemovedEverywhere()
		return mayRun && !isCleanlyReleased
	})
}
