package simtest

import (
	"slices"
	"time"
)

// This file lists all wrong answers that the judges accept, and the excuse for each. The files excuses_*.go have the helper functions that decide whether
// an excuse applies.

// excuse is a reason why a judge accepts a wrong or missing answer. Each excuse is a limit of the product's promises, and the manual states it. The empty
// string means that there is no excuse.
type excuse string

// These excuses allow a node to give a partial answer, or no answer.
const (
	nodeIsDown  excuse = "the node starts, stops or is frozen"                        // docs/failures.md, the first table
	isolated    excuse = "the node has not been up to date within read.max_isolation" // docs/failures.md, Partial answers
	noMajority  excuse = "the node may not reach a working majority and its leader"   // docs/failures.md, Partial answers
	slowDisk    excuse = "a slow disk makes looks and answers late"                   // docs/failures.md, disks are slow
	noLook      excuse = "an agent whose word is needed cannot look at its server"    // docs/ipv4.md; docs/failures.md, Overdue leases
	dataInDoubt excuse = "a server may have lost data that no agent has read"         // docs/ipv4.md; docs/failures.md, Overdue leases
	disputed    excuse = "the servers may disagree about who has the address"         // docs/ipv4.md, A source in doubt
)

// These excuses follow from one rule (docs/lease-ends.md). Once an agent has delivered a lease, the cluster keeps that lease until it runs out, or until
// an agent delivers its end or the next lease of its address.
const (
	ranOut      excuse = "what was delivered of the lease has run out" // docs/ipv4.md, The promise
	deleted     excuse = "an operator has ended every copy of the lease that the cluster can know of"
	withheld    excuse = "a server has deleted or overwritten the IPv4 lease, and no other copy is delivered"
	givenTwice  excuse = "the address was given to two clients, and the newest transaction wins"
	unreadEnd   excuse = "the release has left the server's files before it was delivered"
	unconfirmed excuse = "a server whose agent has not confirmed the release may have the lease too"
)

// These excuses apply if a server or a node has a wrong clock (docs/failures.md, Wrong clocks).
const (
	misdated     excuse = "a server's wrong clock has dated or read the lease, and no later renewal is delivered"
	drifted      excuse = "cluster time follows the wrong clocks of nodes"
	startedAlone excuse = "a node that has started alone has only its own clock, which is ahead"
	timeWasLost  excuse = "all nodes were down, and have taken cluster time from wrong clocks"
)

// forgottenEnd allows a router to keep the route of an ended lease (docs/lease-ends.md, Routes that no lease confirms).
const forgottenEnd excuse = "the cluster has forgotten the end of the lease, so its route stays until it would have run out"

// excuseRefusal returns the excuse for a node that gives routers no leases at all, or "" if there is no excuse.
func (w *world) excuseRefusal(n *node) excuse {
	isolation := time.Since(n.lastComplete) // the largest possible duration if the node has never been up to date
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

// excuseIncomplete returns the excuse for an answer that is partial or missing, or "" if there is no excuse.
func (w *world) excuseIncomplete(a *answer) excuse {
	p, n := a.pair, a.node
	switch {
	case !n.upToDate.covers(a.asked):
		return noMajority
	case a.only.IsValid() && n.isTooSlowForUDP():
		return slowDisk
	case !p.isWatched():
		return noLook
	// The cases below only hinder a look, which is an agent's check of its server for new leases. Only DHCPv4 answers wait for a look.
	case !p.ipv4:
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

// excuseLostLease returns the excuse for an answer that omits the lease l, which is still in use, or "" if there is no excuse. These excuses apply to
// every answer, even to one that says "no lease".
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

// excuseWithheldLease returns the excuse for an answer that omits the lease l, which is still in use, or "" if there is no excuse. Unlike excuseLostLease,
// it never excuses an answer that says "no lease".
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
	case w.mayEndEarly(shown): // the node may not have received the last renewal, so use the end that the node has reported before
		return drifted
	case n.takesForRunOut(shown):
		return startedAlone
	}
	return ""
}

// excuseWrongLease returns the excuse for an answer that has outdated data for the lease l, or "" if there is no excuse. The answer names the holder h,
// which is the same client at a former port, or another client of the address.
func (p *pair) excuseWrongLease(l *lease, h holder) excuse {
	hasOnlyLostPort := p.dhcpd && h.client == l.client && h.port == 0
	switch {
	// In a dhcpd pair, the partner's copy of a lease has no port (docs/isc-dhcpd.md, A failover pair). After the copy with the port has run out, the cluster
	// may have only the partner's copy.
	case hasOnlyLostPort && l.lapsed && !p.agreesOn(l):
		return ranOut
	case p.mayPreferRival(l, h):
		return givenTwice
	case p.mayBeMisordered(l):
		return misdated
	}
	return p.excuseLostLease(l)
}

// excuseWrongTime returns the excuse for an answer that has the wrong end time for a lease, or "" if there is no excuse. "late" is how much later the lease
// ends in the answer than at its server, and is negative if the lease ends too early.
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

// excuseReleasedLease returns the excuse for an answer that still has a released lease, although every server has removed that lease. It returns "" if
// there is no excuse.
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

// excuseExpiredLease returns the excuse for an answer that still has a lease that has run out, although both agents have checked their servers since then.
// It returns "" if there is no excuse.
func (p *pair) excuseExpiredLease(l *lease) excuse {
	w := p.world
	switch {
	case !p.ipv4 && p.mayHaveLostData(): // the cluster must assume that a renewal of the lease was among the lost data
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

// excuseStaleRoute returns the excuse for a router that keeps a lease which the cluster has ended, or "" if there is no excuse.
func (w *world) excuseStaleRoute(f *follower, l *lease) excuse {
	if f == w.router.routes && f.missedEnds.After(l.began) {
		return forgottenEnd
	}
	return ""
}
