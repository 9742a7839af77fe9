package store

import (
	"bytes"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// While an IPv6 source lacks proof, ticks walk over all leases again and again, from format level 11 on. This patrol does what no index can find:
//
//   - It extends a lease that is about to become overdue, so that subscribers get the new lifetime before the old one ends.
//   - It ends an overdue lease that a newer lease contradicts. Overdue is a guess, and gives way to knowledge.

const (
	// extendAhead is how many milliseconds before its expiry a lease is extended; at most a third of its lifetime, because clients renew after half.
	extendAhead = 300_000
	// patrolRate is how many entries the patrol reads in a millisecond of cluster time, on average. With ten million, a round takes half of extendAhead.
	patrolRate = 64
	// lookupCost is for how many entries that are read a lookup in an index counts.
	lookupCost = 4
)

// extendFrom returns from when on the patrol may extend a lease with this expiry and valid lifetime.
func extendFrom(expiry binding.Time, valid uint32) binding.Time {
	return expiry - min(extendAhead, binding.Time(valid)*1000/3)
}

// patrol is the progress of the patrol.
type patrol struct {
	at   position     // the zero value between two rounds
	next binding.Time // when the next round may begin
}

func (p *patrol) underWay() bool { return p.at.place != 0 }

// needsPatrol reports whether IPv6 leases are overdue or extended because of a source, or may become so.
func (s *Store) needsPatrol(src *source) bool {
	if src.family != binding.IPv6 || *src.stated == [256]uint32{} {
		return false
	}
	unproven := src.waitsUntil() < s.clock-markAfter || src.hasLost(s.clock) || src.leavesOut(netip.PrefixFrom(netip.IPv6Unspecified(), 0))
	return src.proof.overdue.count > 0 || src.extended > 0 || unproven && s.grace > 0
}

// patrolLeases continues the patrol, or begins a round if one is due. It changes about limit leases at most.
func (s *Store) patrolLeases(limit int, c *Counts) {
	if !s.patrol.underWay() {
		if s.clock < s.patrol.next || !slices.ContainsFunc(s.sources, s.needsPatrol) {
			return
		}
		s.patrol.next = s.clock + binding.Time((s.sums.live+s.sums.ended)/patrolRate)
	}
	anyOverdue := slices.ContainsFunc(s.sources, func(src *source) bool { return src.family == binding.IPv6 && src.proof.overdue.count > 0 })
	var ended, toggled []move
	work := 0
	more := s.walk(&s.patrol.at, func(lh uint64, r record, p packed) bool {
		active := p.state() == binding.Active && !p.ipv4()
		if work++; active && anyOverdue && p.kind() == binding.PD {
			e := r.unpack(p)
			work += lookupCost * s.eachPrefixAround(r.duid(), &e, func(k known) {
				if k.entry.overdue && !k.entry.extended() && k.entry.lt < e.lt {
					ended = append(ended, move{k.place, k.duid, k.entry.order()})
				}
			})
		}
		if active && extendFrom(p.expiry(), p.valid()) <= s.clock {
			work += lookupCost
			switch e := r.unpack(p); {
			case e.overdue && !e.extended() && (!s.isOverdue(&e) || s.isSuperseded(lh, r.duid(), &e)):
				ended = append(ended, move{lh, bytes.Clone(r.duid()), e.order()})
			case s.clock < e.expiry() && !e.presumed() && e.extended() != (s.grace > 0 && s.lacksProof(&e, s.clock-markAfter)):
				toggled = append(toggled, move{lh, bytes.Clone(r.duid()), e.order()})
			}
		}
		return len(ended)+len(toggled) < limit && work < limit*sweepShare
	})
	if !more {
		s.patrol.at = position{}
	}
	for _, m := range toggled {
		s.toggleExtension(m)
	}
	for _, m := range ended {
		if s.finishAt(m, binding.Expired) {
			c.Expired++
		}
	}
}

// toggleExtension extends a lease, or takes that back. Subscribers learn only the first: they get the lease's end when it runs out.
func (s *Store) toggleExtension(m move) {
	switch old, ok := s.entryAt(m); {
	case !ok:
	case old.extended():
		s.edit(m, (*entry).unmark)
	default:
		e := old
		e.overdue, e.until, e.mark = true, old.expiry(), s.nextMark(m.place)
		s.restate(m.place, m.duid, old, &e, true)
	}
}

// eachPrefixAround calls f for the active delegated prefixes of other clients that contain the prefix e. It returns the number of lookups.
func (s *Store) eachPrefixAround(duid []byte, e *entry, f func(known)) (lookups int) {
	for bits, n := range s.sums.delegated[:e.bits] {
		if n == 0 {
			continue
		}
		lookups++
		a := addressOf(binding.Key{Prefix: netip.PrefixFrom(netip.AddrFrom16(e.octets), bits).Masked(), Delegated: true})
		if k, ok := s.known(&a); ok && !k.entry.ended() && !bytes.Equal(k.duid, duid) {
			f(k)
		}
	}
	return lookups
}

// isSuperseded reports whether a newer lease shows that the IPv6 lease e, which has run out, is no longer in use: a prefix of another client
// around it, or a lease of the same identity association.
func (s *Store) isSuperseded(lh uint64, duid []byte, e *entry) (superseded bool) {
	if !s.pairs || e.ipv4() {
		return false
	}
	if e.delegated() {
		s.eachPrefixAround(duid, e, func(k known) { superseded = superseded || k.entry.lt > e.lt })
	}
	// The IAID 0 may be unknown, and the newer transaction may also have renewed a lease that was left out.
	if a := e.address(); superseded || e.iaid == 0 || s.sourceAt(e.source).leavesOut(a.prefix()) {
		return superseded
	}
	records := 0
	s.eachRecord(duid, uint32(lh), order{kind: e.kind}, func(p *path) bool {
		r := p.record()
		for x := range r.all {
			newer := x.state() == binding.Active && !x.ipv4() && x.kind() == e.kind && x.iaid() == e.iaid && x.lt() > e.lt+ageSlack
			superseded = superseded || newer && s.hasWholeTransaction(x) && !s.apart(e, placeLink(lh), r.text(x[2]), placeLink(p.place()))
		}
		records++
		return !superseded && records < lookupCost // a client may have thousands of leases
	})
	return superseded
}

// hasWholeTransaction reports whether all leases that the last transaction of x has renewed have arrived.
func (s *Store) hasWholeTransaction(x packed) bool {
	a := s.runningAgent(x.source(), x.gen())
	return a != nil && a.Complete > x.lt()+expiryRounding
}
