package store

import (
	"bytes"
	"math"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Option 82 shows where a customer is connected, but many reports of a lease lack it: a unicast renewal bypasses the relay, and the
// failover partner of an ISC dhcpd never receives it. So while a client keeps its address, the store keeps the option until a report has a
// newer one. The order in which the reports arrive does not matter.

// lease4 reads the options of an IPv4 lease.
func lease4(duid, options []byte) binding.Lease4 {
	return binding.ReadLease4(netip.Addr{}, duid, options)
}

// infoTime returns the time, in seconds, of the transaction that brought an IPv4 lease's option 82. If this is not the lease's last
// transaction, the time is stored in the field preferred, which IPv4 does not use.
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

// keepInfo copies option 82 from old to the reported lease e, if e has none. old is the stored entry of the same address and client. It
// must be active, or have expired only because its renewal was reported late. The new options are valid until the next call.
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

// supplyInfo copies option 82 to the active lease k from e, a losing report of the same lease, if k has no option 82 or an older one.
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
	s.reportChange(k.place, k.duid, &old, &next)
	s.restate(k.place, k.duid, old, &next, true)
	return changed
}
