package simtest

import (
	"slices"
	"time"
)

// The servers may lose a DHCPv4 lease that no agent has read. No node can then return that lease. But if the agents can see that data is missing,
// the cluster must not call the address free (docs/ipv4.md, A source in doubt). This file decides whether the agents could see the loss.

// noteVisibleLosses marks the lost leases whose loss the agents can see. A loss is visible if it also took a lease that the cluster has. The servers
// must still lack that second lease after all agents have listed their leases again.
func (p *pair) noteVisibleLosses() {
	if !p.ipv4 || p.anyServer(func(s *server) bool { return !s.proves() || !s.hasDelivered(s.lost) }) {
		return
	}
	for _, l := range p.leases {
		showsLoss := func(other *lease) bool { return other.givenUp.Equal(l.givenUp) && p.isPlainlyMissing(other) }
		if l.isGivenUp() && l.lossSeen.Before(l.givenUp) && slices.ContainsFunc(p.leases, showsLoss) {
			l.lossSeen = time.Now()
		}
	}
}

// isPlainlyMissing reports whether a lease in use is visibly missing. The cluster must have its newest transaction, but no server has that
// transaction, and no server has ended the lease.
func (p *pair) isPlainlyMissing(l *lease) bool {
	isDelivered := l.renewalDue.After(l.renewed) && p.world.recovered.Before(l.renewed)
	isRightlyDated := !p.hadWrongClockSince(l.renewed.Add(-p.world.settings.lifetime)) && !p.world.mayEndEarly(l.until)
	isAtAServer := p.anyServer(func(s *server) bool { return s.hasNewest(l) })
	return l.inUse() && isDelivered && isRightlyDated && !l.mayBeEnded && !isAtAServer
}

// owesDoubt reports whether an answer must not deny a lease that the servers have lost. The doubt may end if a server's data is replaced again.
func (p *pair) owesDoubt(l *lease, asked time.Time) bool {
	isSeen := l.isGivenUp() && l.lossSeen.After(l.givenUp) && l.lossSeen.Before(asked)
	mayBeBack := p.anyServer(func(s *server) bool { return s.wentBack.After(l.lossSeen) })
	return isSeen && !mayBeBack && p.world.recovered.Before(l.lossSeen) && !l.mayBeEnded && !p.world.mayEndEarly(l.until)
}
