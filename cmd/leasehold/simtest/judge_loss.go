package simtest

import (
	"slices"
	"time"
)

// The servers may lose a DHCPv4 lease that no agent has read. No node can then return that lease. But if the agents can see that data is missing,
// the cluster must not call the address free (docs/ipv4.md, A source in doubt). This file decides whether the agents could see the loss.

// noteVisibleLosses marks the lost leases whose loss the agents can see. The agents can see a loss if the servers lost a second lease at the same
// moment, and the cluster has that second lease. The second lease must still be missing at the servers after all agents have listed their leases
// again.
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

// isPlainlyMissing reports whether the agents can see that the lease l, which is in use, is missing at the servers. That is the case if the lease's newest
// transaction is past its deadline for delivery to the cluster, no server has that transaction, and no server has ended the lease.
func (p *pair) isPlainlyMissing(l *lease) bool {
	isDelivered := l.renewalDue.After(l.renewed) && p.world.recovered.Before(l.renewed)
	isRightlyDated := !p.hadWrongClockSince(l.renewed.Add(-p.world.settings.lifetime)) && !p.world.mayEndEarly(l.until)
	isAtAServer := p.anyServer(func(s *server) bool { return s.hasNewest(l) })
	return l.inUse() && isDelivered && isRightlyDated && !l.mayBeEnded && !isAtAServer
}

// owesDoubt reports whether the source is required to be in doubt about the lost lease l. A query that was sent at the time "asked" must then not get the
// answer that the address is free. The result is false if a server's data was replaced again after the loss was seen, because that may end the doubt.
func (p *pair) owesDoubt(l *lease, asked time.Time) bool {
	isSeen := l.isGivenUp() && l.lossSeen.After(l.givenUp) && l.lossSeen.Before(asked)
	mayBeBack := p.anyServer(func(s *server) bool { return s.wentBack.After(l.lossSeen) })
	return isSeen && !mayBeBack && p.world.recovered.Before(l.lossSeen) && !l.mayBeEnded && !p.world.mayEndEarly(l.until)
}
