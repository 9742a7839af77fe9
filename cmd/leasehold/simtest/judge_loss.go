package simtest

import (
	"slices"
	"time"
)

// The servers may lose a DHCPv4 lease that no agent has read. Nobody can answer for it, but the cluster must not call its address free if the
// agents can see that data is missing (docs/ipv4.md, A source in doubt). This file decides that from what they could read.

// noteVisibleLosses marks the leases that were lost together with a lease which the cluster has, and which the servers still lack when all
// agents have listed them again.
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

// isPlainlyMissing reports whether the cluster must have the newest transaction of a lease in use, and no server has it or has ended it.
func (p *pair) isPlainlyMissing(l *lease) bool {
	isDelivered := l.renewalDue.After(l.renewed) && p.world.recovered.Before(l.renewed)
	isRightlyDated := !p.hadWrongClockSince(l.renewed.Add(-p.world.settings.lifetime)) && !p.world.mayEndEarly(l.until)
	isAtAServer := p.anyServer(func(s *server) bool { return s.hasNewest(l) })
	return l.inUse() && isDelivered && isRightlyDated && !l.mayBeEnded && !isAtAServer
}

// owesDoubt reports whether an answer must not deny a lease that the servers have lost. The doubt may end if they get other data again.
func (p *pair) owesDoubt(l *lease, asked time.Time) bool {
	isSeen := l.isGivenUp() && l.lossSeen.After(l.givenUp) && l.lossSeen.Before(asked)
	mayBeBack := p.anyServer(func(s *server) bool { return s.wentBack.After(l.lossSeen) })
	return isSeen && !mayBeBack && p.world.recovered.Before(l.lossSeen) && !l.mayBeEnded && !p.world.mayEndEarly(l.until)
}
