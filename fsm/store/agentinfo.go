package store

import (
	"bytes"
	"math"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Option 82 says where a customer is, and many reports of his lease lack it: a renewal by unicast passes the relay by, and the partner of an
// ISC dhcpd never gets it. So while a client has an address, the option stays until a report brings a newer one, in whatever order reports come.

// lease4 reads the options of an IPv4 lease.
func lease4(duid, options []byte) binding.Lease4 {
	return binding.ReadLease4(netip.Addr{}, duid, options)
}

// infoTime is the time of the transaction from which an IPv4 lease has its option 82, in seconds. If that is not the lease's last one, it is
// stored in place of the preferred lifetime, which IPv4 does not have.
func (e *entry) infoTime() uint32 {
	if e.keptInfo() {
		return e.preferred
	}
	return uint32(min(max(e.lt/1000, 1), math.MaxUint32))
}

func (e *entry) keptInfo() bool { return e.preferred != 0 && !e.ended() }

// lastsUntil reports whether a lease had not run out at the time t.
func (e *entry) lastsUntil(t binding.Time) bool {
	expiry, ends := binding.Expiry(e.valid, e.lt)
	return !ends || expiry >= t
}

// keepInfo gives the reported lease e the option 82 of old, if it has none. old is what is known of the same address and client: in force, or
// it only seemed to run out, because its renewal is reported late. The new options are valid until the next call.
func (s *Store) keepInfo(duid []byte, e, old *entry) {
	if old.ended() && old.state != binding.Expired || !old.lastsUntil(e.lt) {
		return
	}
	l := lease4(duid, e.options)
	if len(l.RelayAgentInfo) > 0 {
		return
	}
	if l.RelayAgentInfo = lease4(nil, old.options).RelayAgentInfo; len(l.RelayAgentInfo) == 0 {
		return
	}
	s.options = l.AppendOptions(s.options[:0])
	if e.options = s.options; old.keptInfo() || !sameTransaction(old, e) {
		e.preferred = old.infoTime()
	}
}

// supplyInfo gives the lease in force k the option 82 of e, a report of the same lease that has lost against it, if k has none or an older one.
func (s *Store) supplyInfo(k *known, e *entry) outcome {
	at := move{k.place, k.duid, k.entry.order()}
	old, ok := s.entryAt(at) // its reporters may have changed
	l, info := lease4(k.duid, old.options), lease4(nil, e.options).RelayAgentInfo
	switch {
	case !ok || len(info) == 0 || e.keptInfo() || !e.lastsUntil(old.lt):
		return ignored
	case len(l.RelayAgentInfo) > 0 && (!old.keptInfo() || e.infoTime() < old.infoTime()):
		return ignored
	case bytes.Equal(info, l.RelayAgentInfo):
		s.edit(at, func(x *entry) { x.preferred = e.infoTime() })
		return ignored
	}
	next := old
	l.RelayAgentInfo = info
	next.options, next.preferred, next.mark = l.AppendOptions(nil), e.infoTime(), s.nextMark(k.place)
	s.restate(k.place, k.duid, old, &next, true)
	return changed
}
