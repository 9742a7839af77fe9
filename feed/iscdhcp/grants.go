package iscdhcp

import (
	"maps"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// grants has the last active block of each IPv4 address. dhcpd -4 writes the state free after a release, after an expiry, and when a failover
// pair divides its addresses. Only the previous block shows which of these has happened.
type grants map[netip.Addr]grant

// ownGrant is what the blocks of an address have shown about the last grant that this server of a failover pair has made itself.
type ownGrant struct {
	unacknowledged int64 // its cltt, if the partner has not answered it
	crossedBy      int64 // the starts of an update that the partner sent before it knew of the grant
	futureCltt     int64 // its cltt, if that was seen in the future
}

// clockSlack is by how many seconds a block may be newer than the batch in which it is read.
const clockSlack = 2

// isReplaced takes the next active block. It reports whether the block has a newer grant of the partner, although its cltt is after its starts.
//
// dhcpd stores each update of its partner, and keeps its own cltt and option 82. If cltt is the later time, then either the update came late, or
// one of the two clocks was wrong. The order of the messages tells which: a late update arrives before the partner acknowledges this server's
// grant, and the acknowledgement makes tsfp equal to tstp. A cltt in the future says nothing about the order, also after that time has come.
func (o *ownGrant) isReplaced(l *lease, now int64) bool {
	v, waited := l.v4, o.unacknowledged == l.cltt
	if o.unacknowledged = 0; v.atsfp == 0 {
		o.unacknowledged = l.cltt
	}
	if v.tsfp == 0 || v.starts <= 0 || l.cltt <= v.starts {
		return false
	}
	if waited {
		o.crossedBy = v.starts
	}
	if l.cltt > now+clockSlack {
		o.futureCltt = l.cltt
	}
	return l.cltt == o.futureCltt || v.tsfp != v.tstp && v.starts != o.crossedBy
}

type grant struct {
	starts, ends int64
	earlierEnd   int64  // the end of an earlier lease whose block came after this one
	promised     int64  // the end that the client was given, if dhcpd has lost it: see followedBy
	client       string // the client key from binding.AppendDUID4; empty for a client without a hardware address
	own          ownGrant
	hasExpired   bool // whether this server has written the state "expired" for the lease
}

// classify decides whether the next block of dhcpd -4 ends a lease early. If so, l.status becomes the reason, and l.ends becomes the time
// until which the lease would have lasted. Every other block that is not active gets the status expired, and is not reported.
//
// first is true if the agent has just started. The agent may then have missed a release, and dhcpd may have dropped the released lease from its file
// since. So with first, a block in the state free is reported as an end. This end does not affect a later renewal, or a lease that expired only because a
// clock was set forward: see lease.endTime4.
//
// When a client releases its lease, dhcpd sets the lease's end to the current time. When an operator changes the state (omshell), the end stays the same.
// If the operator sets the state free or expired, the block looks like an expiry caused by a wrong clock. So classify leaves such a lease to the next
// resync.
func (g grants) classify(l *lease, first bool, now int64) {
	v := l.v4
	before, known := g[v.Address]
	if l.status == active {
		if before.own.isReplaced(l, now) {
			l.setTimes4(true)
		}
		g[v.Address] = before.followedBy(l, now)
		return
	}
	if g.isOverwrittenBy(l, now) {
		l.status = expired
		return
	}
	// The expiry of an earlier version may come from a partner that was down. dhcpd keeps that end when it then moves the address to the partner.
	if known && (v.starts < before.starts || before.earlierEnd != 0 && l.ends == before.earlierEnd) {
		before.earlierEnd, l.status = l.ends, expired
		g[v.Address] = before
		return
	}
	until := never
	if known {
		until = before.ends
	}
	if known && l.status == expired {
		before.hasExpired = true
		g[v.Address] = before
	}
	// If an operator releases a lease at one server of a pair, the partner writes only one block, with the state "free". The partner writes the same
	// block if the first server's clock is ahead, and has expired the lease early. That is harmless: the first server then reports no end, so the
	// cluster keeps the lease.
	isFreedByPartner := l.status == free && !before.hasExpired && v.starts == before.starts && l.ends == before.ends && now < l.ends && l.ends < v.tsfp
	isCutByOperator := (l.status == released && l.ends == before.ends) || (l.status == expired && l.ends < before.ends)
	endedByOperator := l.status == deleted || l.ends == 0 || isCutByOperator || isFreedByPartner
	// A failover pair also writes a block when it moves a free address to the other server. For a server that was down, that block is the only
	// sign of a release. A release also ends before it starts if a clock was set back, but it keeps the start of its lease.
	keepsStart := known && l.status == released && v.starts == before.starts
	onlyMoved := v.starts > l.ends && !keepsStart && !(known && before.starts < l.ends && l.ends < before.ends)
	switch {
	case l.status == abandoned && known: // it names no client. Without a lease, a ping has found the address in use, perhaps by the partner's client
		v.Lease4, l.transaction = binding.ReadLease4(v.Address, []byte(before.client), nil), before.starts
	case known && v.hasClient() && endedByOperator:
		l.status, l.ends = deleted, until
		return // the grant stays, because dhcpd writes such a block twice
	case l.status == abandoned, l.status == expired, !v.hasClient(), v.starts == 0, onlyMoved:
		l.status = expired
	case l.status == released:
	case known && l.ends < before.ends:
		l.status = released
	case known || !first || v.starts == l.ends:
		l.status = expired
	}
	// "ends" is the time of a release only if it has become earlier without a new transaction. Otherwise it may be an expiry, and the partner
	// may have renewed the lease before it.
	if l.status == released && known && v.starts == before.starts && l.ends < before.ends {
		v.releasedAt = l.ends
	}
	if l.status != expired {
		delete(g, v.Address)
	}
	l.transaction, l.ends = min(l.transaction, l.ends), until
}

// isOverwrittenBy reports whether the block l replaces a running lease by an address that has never had one. A failover partner that has lost its
// file sends such blocks when it divides the pool, and dhcpd stores them. The client still uses the lease.
//
// After a split, dhcpd also takes another client's release for that of the running lease. The block keeps its end, and tsfp has that release.
func (g grants) isOverwrittenBy(l *lease, now int64) bool {
	if l.status != free || l.v4.tsfp == 0 {
		return false
	}
	before := g[l.v4.Address]
	wasNeverLeased := l.ends == 0 && l.v4.starts > before.starts
	isOthersRelease := l.ends == before.ends && l.v4.starts == before.starts && l.v4.tsfp < l.ends
	return before.ends > now && (wasNeverLeased || isOthersRelease)
}

// isBackdatedBy reports whether the new block l renews a running lease, and has run out already. The partner's clock is then far behind. dhcpd
// drops the lease, but the client still uses it.
func (g grants) isBackdatedBy(l *lease, now int64) bool {
	return l.status == active && l.ends <= now && l.v4.tsfp != 0 && g[l.v4.Address].ends > now
}

// followedBy returns the grant that counts after the active block l, and corrects l's end if that is not the client's.
//
// A failover partner that returns may send an update which it could not send before it stopped. dhcpd stores that over a newer lease, and
// keeps only its cltt. The client still has the newer lease.
func (before grant) followedBy(l *lease, now int64) grant {
	v := l.v4
	next := grant{starts: v.starts, ends: l.ends, own: before.own, client: string(binding.AppendDUID4(nil, v.HardwareType, v.HardwareAddress, nil))}
	switch {
	case next.client != before.client || before.ends == never:
	case l.transaction < before.starts && l.ends <= before.starts: // a clock is wrong by more than the lease, and that error must not become a lifetime
	case next.starts < before.starts && l.cltt >= before.starts:
		ahead := max(before.starts-now-clockSlack, 0) // at least by so much the clock was wrong then
		next.promised = max(before.ends-ahead, before.promised)
	case next.starts == before.starts:
		next.promised = before.promised
	}
	if next.promised > l.ends {
		l.ends, l.valid = next.promised, max(lifetime(next.promised-l.transaction), 1)
	}
	return next
}

// forget removes the grants that have expired at the time now.
func (g grants) forget(now int64) {
	maps.DeleteFunc(g, func(_ netip.Addr, x grant) bool { return x.ends <= now })
}

// updateLast4 applies the IPv4 block l to the map last, which collects the leases and ends for the next resync. grants.classify must have processed l
// already. If l expired before the time since, its address is removed from the map.
func updateLast4(last map[netip.Prefix]lease, l *lease, since int64) {
	before, ok := last[l.key()]
	switch {
	case ok && before.status != active && (l.status == expired || l.status == free): // the end before it stays
	case l.status != expired && l.ends > since:
		last[l.key()] = *l
	default:
		delete(last, l.key())
	}
}
