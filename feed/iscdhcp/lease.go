package iscdhcp

import (
	"net/netip"

	"github.com/leasehold/leasehold/feed/internal/hostname"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// status is a lease's binding state.
type status uint8

const (
	active status = iota
	expired
	released
	abandoned
	deleted // by an operator
	free    // any other state without a lease
)

// statuses maps the binding states of the lease file to a status.
var statuses = map[string]status{
	"active": active, "expired": expired, "released": released, "abandoned": abandoned, "free": free, "backup": free, "reset": deleted,
}

// never is the expiry of an infinite lease.
const never = int64(1)<<62 - 1

// lease is one address or prefix of a block. Its slices do not alias the parser's buffer.
type lease struct {
	prefix    netip.Prefix // /128 for an address
	kind      binding.Kind
	duid      []byte
	iaid      uint32
	preferred uint32 // seconds, counted from the transaction
	valid     uint32 // seconds, counted from the transaction
	cltt      int64  // when the client last spoke to dhcpd about any address of its association, seconds since 1970

	transaction int64 // when the client last spoke to dhcpd about this address, seconds since 1970
	ends        int64 // seconds since 1970, or never
	status      status
	relays      []relay // outermost first
	name        string  // the name that dhcpd has registered in DNS; empty: none

	v4 *block4 // nil for IPv6
}

// relay is what is known of one relay.
type relay struct {
	hop        uint8
	link, peer netip.Addr // :: when not known
	options    []byte     // code, length, value triples
}

// key returns the lease's map key. The prefix is enough, because an address is never also a delegated prefix.
func (l *lease) key() netip.Prefix { return l.prefix }

// sameClient reports whether two leases of one family belong to the same identity association (IA) of one client. In IPv4 that is a MAC address.
func (l *lease) sameClient(o *lease) bool {
	if l.v4 != nil {
		return string(l.v4.HardwareAddress) == string(o.v4.HardwareAddress)
	}
	return l.kind == o.kind && l.iaid == o.iaid && string(l.duid) == string(o.duid)
}

// deriveTransaction computes the time of the client's last transaction for this address. It counts the lifetimes from that time, so that the
// lease ends at the time that dhcpd has written.
//
// Usually the transaction time is the lease's end minus max-life. That time is cltt, or earlier if the client's latest exchange was about other addresses
// of the association. But after a change of its configuration, dhcpd may write the new max-life with the old end. The result can then be later than the
// argument written, which is the latest time known from the block. In that case the transaction was at cltt, and the lifetime is the time from cltt to the
// end.
func (l *lease) deriveTransaction(written int64) {
	if l.status == abandoned && l.ends == never { // ends says here how long the address stays blocked; the client's lease would have lasted max-life
		l.ends = l.cltt + int64(l.valid)
	}
	if l.ends == never {
		l.transaction, l.valid = l.cltt, binding.Infinity
		return
	}
	l.transaction = l.ends - int64(l.valid)
	if l.transaction < 0 || l.transaction > written {
		if l.transaction > written && l.preferred < longest {
			l.preferred = lifetime(int64(l.preferred) + l.transaction - l.cltt) // dhcpd lengthens both lifetimes alike
		}
		l.transaction, l.valid = l.cltt, lifetime(l.ends-l.cltt)
	}
	l.preferred = min(l.preferred, l.valid)
}

// longest is a limit for preferred lifetimes, in seconds. If the configured value is at least this large, dhcpd sends it to the client unchanged.
const longest = 1<<31 - 1

// lifetime clamps a computed number of seconds to the range of a lifetime.
func lifetime(n int64) uint32 { return uint32(min(max(n, 0), int64(binding.Infinity))) }

// activeAt reports whether the lease is active and has not expired at the time now, in seconds since 1970.
func (l *lease) activeAt(now int64) bool { return l.status == active && l.ends > now }

// change returns the upsert or the end that sends the lease to the cluster. now is in milliseconds since 1970.
func (l *lease) change(now int64) *ingestv1.Change {
	if l.v4 != nil {
		return l.change4(now)
	}
	if l.status != active {
		return &ingestv1.Change{Change: &ingestv1.Change_End{End: l.end(now)}}
	}
	a := l.prefix.Addr().As16()
	m := &ingestv1.Lease{Kind: ingestv1.Kind(l.kind), Address: a[:], PrefixLength: uint32(l.prefix.Bits()), Duid: l.duid, Iaid: l.iaid,
		Preferred: l.preferred, Valid: l.valid, AgeMs: now - l.transaction*1000, Stamp: uint32(l.transaction), Options: hostname.Option(l.name)}
	for i := range l.relays {
		r := &l.relays[i]
		link, peer := r.link.As16(), r.peer.As16()
		m.Relays = append(m.Relays, &ingestv1.RelayLevel{HopCount: uint32(r.hop), LinkAddress: link[:], PeerAddress: peer[:], Options: r.options})
	}
	return &ingestv1.Change{Change: &ingestv1.Change_Upsert{Upsert: m}}
}

// end returns the message for a lease that dhcpd has ended before it ran out.
func (l *lease) end(now int64) *ingestv1.End {
	a := l.prefix.Addr().As16()
	return &ingestv1.End{Kind: ingestv1.Kind(l.kind), Address: a[:], PrefixLength: uint32(l.prefix.Bits()), Duid: l.duid, Iaid: l.iaid,
		AgeMs: max(now-l.cltt*1000, 0), Reason: l.reason()}
}

// reason is why the lease has ended.
func (l *lease) reason() ingestv1.Reason {
	switch l.status {
	case released:
		return ingestv1.Reason_REASON_RELEASED
	case abandoned:
		return ingestv1.Reason_REASON_DECLINED
	}
	return ingestv1.Reason_REASON_DELETED
}
