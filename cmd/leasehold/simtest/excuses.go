package simtest

import (
	"slices"
	"time"
)

// This file lists all wrong answers that the judges accept, and the excuse for each. The files excuses_*.go have the conditions.

// excuse is a limit of a promise. The manual states each such limit. An empty excuse means that there is none.
type excuse string

// Why a node may say less than it should.
const (
	nodeIsDown  excuse = "the node starts, stops or is frozen"                        // docs/failures.md, the first table
	isolated    excuse = "the node has not been up to date within read.max_isolation" // docs/failures.md, Partial answers
	noMajority  excuse = "the node may not reach a working majority and its leader"   // the same
	slowDisk    excuse = "a slow disk makes looks and answers late"                   // docs/failures.md, disks are slow
	noLook      excuse = "an agent whose word is needed cannot look at its server"    // docs/ipv4.md; docs/failures.md, Overdue leases
	dataInDoubt excuse = "a server may have lost data that no agent has read"         // the same
	disputed    excuse = "the servers may disagree about who has the address"         // docs/ipv4.md, A source in doubt
)

// A lease that was delivered stays until it runs out, or until its end or its successor is delivered (docs/lease-ends.md).
const (
	ranOut      excuse = "what was delivered of the lease has run out" // docs/ipv4.md, The promise
	deleted     excuse = "an operator has ended every copy of the lease that the cluster can know of"
	withheld    excuse = "a server has deleted or overwritten the IPv4 lease, and no other copy is delivered"
	givenTwice  excuse = "the address was given to two clients, and the newest transaction wins"
	unreadEnd   excuse = "the release has left the server's files before it was delivered"
	unconfirmed excuse = "a server whose agent has not confirmed the release may have the lease too"
)

// docs/failures.md, Wrong clocks.
const (
	misdated     excuse = "a server's wrong clock has dated or read the lease, and no later renewal is delivered"
	drifted      excuse = "cluster time follows the wrong clocks of nodes"
	startedAlone excuse = "a node that has started alone has only its own clock, which is ahead"
	timeWasLost  excuse = "all nodes were down, and have taken cluster time from wrong clocks"
)

// docs/lease-ends.md, Routes that no lease confirms.
const forgottenEnd excuse = "the cluster has forgotten the end of the lease, so its route stays until it would have run out"

// excuseRefusal returns why a node may give routers nothing.
func (w *world) excuseRefusal(n *node) excuse {
	isolation := time.Since(n.lastComplete) // endless if the node has never been up to date
	longest := w.settings.maxIsolation - time.Minute
	switch {
	case !n.worksSince(time.Now().Add(-bulkPatience)), n.disk.Load().full: // a full disk stops the node
		return nodeIsDown
	case isolation > longest:
		return isolated
	case isolation > longest-n.ownClockError():
		return startedAlone
	}
	return ""
}

// excuseIncomplete returns why an answer may be partial, or missing.
func (w *world) excuseIncomplete(a *answer) excuse {
	p, n := a.pair, a.node
	switch {
	case !n.upToDate.covers(a.asked):
		return noMajority
	case a.only.IsValid() && n.isTooSlowForUDP():
		return slowDisk
	case !p.isWatched():
		return noLook
	case !p.ipv4: // the cases below only hinder a look, and only DHCPv4 answers wait for a look
		return ""
	case w.isCutOffFromLeader(n):
		return noMajority
	case w.longestSync() > wellDisk:
		return slowDisk
	case p.mayHaveLostData():
		return dataInDoubt
	case p.isDisputed(a):
		return disputed
	}
	return ""
}

// excuseLostLease returns why any answer, even a "no", may lack a lease in use.
func (p *pair) excuseLostLease(l *lease) excuse {
	switch {
	case p.mayHaveEndedByDrift(l):
		return drifted
	case l.isDeleted():
		return deleted
	case l.isGivenUp() && time.Until(l.shownUntil) < roundingSlack:
		return ranOut
	case l.wasReadAhead():
		return misdated
	}
	return ""
}

// excuseWithheldLease returns why an answer may lack a lease in use. It excuses no answer that says "no lease".
func (w *world) excuseWithheldLease(a *answer, l *lease) excuse {
	p, n := a.pair, a.node
	shown := n.witness[l].until
	switch {
	case a.denies():
	case a.mayWithhold(l):
		return withheld
	case a.ending == complete:
	case p.isOverdueByJump(l):
		return timeWasLost
	case a.isCurrent():
	case w.mayEndEarly(shown): // the node may lack the last renewal
		return drifted
	case n.takesForRunOut(shown):
		return startedAlone
	}
	return ""
}

// excuseWrongLease returns why an answer may have a lease in use at a former port, or a former lease of its address.
func (p *pair) excuseWrongLease(l *lease, h holder) excuse {
	hasOnlyLostPort := p.dhcpd && h.client == l.client && h.port == 0
	switch {
	case hasOnlyLostPort && l.lapsed && !p.agreesOn(l): // the partner's copy has no port (docs/isc-dhcpd.md, A failover pair)
		return ranOut
	case p.mayPreferRival(l, h):
		return givenTwice
	case p.mayBeMisordered(l):
		return misdated
	}
	return p.excuseLostLease(l)
}

// excuseWrongTime returns why an answer may end a lease later than its server does, by the time late.
func (p *pair) excuseWrongTime(l *lease, late time.Duration) excuse {
	w := p.world
	switch {
	case p.misdated[l.address]:
		return misdated
	case w.mayDriftBy(late.Abs() - p.longestTransit(l.renewed)):
		return drifted
	case w.mayHaveLostTimeSince(l.renewed):
		return timeWasLost
	case w.hasHadWrongNodeClock() && slices.ContainsFunc(w.nodes[:], func(n *node) bool { return n.started.After(l.renewed) }):
		return startedAlone
	}
	return p.excuseLostLease(l)
}

// excuseReleasedLease returns why an answer may still have a released lease that every server has removed.
func (p *pair) excuseReleasedLease(l *lease) excuse {
	switch {
	case l.isEndUnread:
		return unreadEnd
	case p.misdated[l.address]:
		return misdated
	case p.mayBeAtAbsentServer(l):
		return unconfirmed
	}
	return ""
}

// excuseExpiredLease returns why an answer may still have a lease that has run out, although both agents have looked since.
func (p *pair) excuseExpiredLease(l *lease) excuse {
	w := p.world
	switch {
	case !p.ipv4 && p.mayHaveLostData(): // it may have been renewed
		return dataInDoubt
	case p.misdated[l.address]:
		return misdated
	case w.mayDriftBy(time.Since(l.expires) - lateExpiry):
		return drifted
	case w.mayHaveLostTimeSince(l.renewed):
		return timeWasLost
	case p.anyServer(func(s *server) bool { return !s.proves() }):
		return noLook
	}
	return ""
}

// excuseStaleRoute returns why a router may keep a lease that the cluster has ended.
func (w *world) excuseStaleRoute(f *follower, l *lease) excuse {
	if f == w.router.routes && f.missedEnds.After(l.began) {
		return forgottenEnd
	}
	return ""
}
