package iscdhcp

import (
	"maps"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// grants has the last active block of each IPv4 address. dhcpd -4 writes the state free after a release, after an expiry, and when a failover
// pair divides its addresses. Only the block before tells which it was.
type grants map[netip.Addr]grant

type grant struct {
	starts, ends int64
	client       string // see binding.AppendDUID4; empty for a client without a hardware address
}

// judge takes the next block of dhcpd -4. If that ends a lease before its time, it gets the reason as its status, and the time until which
// the lease would have lasted as its end. Every other block that is not active gets the status expired, and is not reported.
//
// first says that the agent has just started, and may have missed a release whose lease dhcpd has since dropped from its file. A free address
// is reported then. That ends no renewal, nor a lease that only ran out by a clock that was set forward: see endsAfter.
//
// A client's release sets the lease's end to the present, and an operator's change of the state (omshell) does not. If that state is free or
// expired, it looks like an expiry by a wrong clock, so the lease is left to the next resync.
func (g grants) judge(l *lease, first bool) {
	v := l.v4
	if l.status == active {
		g[v.Address] = grant{v.starts, l.ends, string(binding.AppendDUID4(nil, v.HardwareType, v.HardwareAddress, nil))}
		return
	}
	before, known := g[v.Address]
	if known && v.starts < before.starts { // it is about an earlier lease
		l.status = expired
		return
	}
	until := never
	if known {
		until = before.ends
	}
	switch {
	case l.status == abandoned && known: // it names no client. Without a lease, a ping has found the address in use, perhaps by the partner's client
		v.Lease4, l.transaction = binding.ReadLease4(v.Address, []byte(before.client), nil), before.starts
	case known && v.hasClient() && (l.status == deleted || l.ends == 0 || l.status == released && l.ends == before.ends || l.status == expired && l.ends < before.ends):
		l.status, l.ends = deleted, until
		return // the grant stays, because dhcpd writes such a block twice
	case l.status == abandoned, l.status == expired, !v.hasClient(), v.starts == 0, v.starts > l.ends: // the last: it has gone to the other server's share
		l.status = expired
	case l.status == released:
	case known && l.ends < before.ends:
		l.status = released
	case known || !first || v.starts == l.ends:
		l.status = expired
	}
	if l.status != expired {
		delete(g, v.Address)
	}
	l.transaction, l.ends = min(l.transaction, l.ends), until
}

// forget drops the leases that have run out by a time.
func (g grants) forget(now int64) {
	maps.DeleteFunc(g, func(_ netip.Addr, x grant) bool { return x.ends <= now })
}

// noteLast4 keeps in last what a full statement has to say of the address of a block that was judged. since is as in survey.
func noteLast4(last map[netip.Prefix]lease, l *lease, since int64) {
	before, ok := last[l.key()]
	switch {
	case ok && before.status != active && (l.status == expired || l.status == free): // the end before it stays
	case l.status != expired && l.ends > since:
		last[l.key()] = *l
	default:
		delete(last, l.key())
	}
}
