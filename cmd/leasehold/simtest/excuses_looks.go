package simtest

import (
	"slices"
	"time"
)

// This file says when the cluster cannot prove that an answer is complete (docs/ipv4.md, A source in doubt).

// proves reports whether the server's agent could confirm to the cluster that it has sent all leases. The agent must have been able to read the server,
// and to reach the cluster, for the whole duration of a query.
func (s *server) proves() bool {
	agent := s.pair.world.agents[s.index]
	hasListed := s.state != stopped && time.Since(s.started) > askPause+bulkPatience
	hasFile := s.state != stopped || s.fileSize() > 0
	return hasFile && s.writesFile() && agent.served.hasLasted(bulkPatience) && (s.pair.dhcpd || hasListed)
}

// isWatched reports whether a node can answer "no lease", because enough agents can read their servers. DHCPv4 needs the agents of all servers, except servers
// in confirmed maintenance. In DHCPv6 one agent is enough (docs/failures.md, While no agent watches).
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

// isTooSlowForUDP reports whether the node's disk is so slow that a query over UDP may time out before the node has caught up (docs/failures.md, disks are
// slow).
func (n *node) isTooSlowForUDP() bool { return n.disk.Load().delay > slowestDisk/2 }

// mayHaveLostData reports whether the agents must assume that a server has lost leases or renewals before its agent could read them. Clients may still use
// such leases.
func (p *pair) mayHaveLostData() bool {
	longest := p.world.settings.lifetime + lateExpiry
	if p.ipv4 {
		longest = p.longestLease() + bulkPatience
	}
	return p.anyServer((*server).hasUndeliveredLoss) || time.Since(p.lossReported) < longest
}

func (s *server) hasUndeliveredLoss() bool { return s.lost.After(s.delivered) }

// longestLease returns the longest lease time that an agent may have seen, which is how long a source may stay in doubt (docs/ipv4.md, A source in doubt).
// In dhcpd's file, a lease can look longer than the configured lifetime, by up to p.overhang. Its start and its end may come from the clocks of different
// servers. Or a partner that was restored from a backup may have replaced the start with an earlier time.
func (p *pair) longestLease() time.Duration { return p.world.settings.lifetime + p.overhang }

// isDisputed reports whether the servers may disagree about an address that the query asks for. Either the address was given to two clients, or its lease
// has ended but a server may still have that lease.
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
