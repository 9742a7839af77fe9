package store

import (
	"bytes"
	"cmp"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/leaseevent"
)

// The store keeps only the newest version of a lease, so it cannot say later when one began. It reports that as it happens. Nothing in this
// file changes the state.

// ReportEvents makes the store write what happens to its leases to a log; nil turns that off. Only the writer goroutine may call it.
func (s *Store) ReportEvents(to *leaseevent.Log) { s.events = to }

// report reports an event of the lease e, on a link that may be 0.
func (s *Store) report(kind leaseevent.Kind, reason string, link binding.LinkID, duid []byte, e *entry) {
	s.reportTimes(kind, reason, link, duid, e, 0, 0)
}

// reportTimes is report for an event that has the fields Seen and Until.
func (s *Store) reportTimes(kind leaseevent.Kind, reason string, link binding.LinkID, duid []byte, e *entry, seen, until binding.Time) {
	if s.events == nil {
		return
	}
	event := e.event(duid, s.sourceAt(e.source).name, s.links.FirstPrefix(link))
	event.Clock, event.Index, event.Kind, event.Reason, event.Seen, event.Until = s.clock, s.index, kind, reason, seen, until
	s.events.Add(&event)
}

// event returns the begin of a lease, without a position. It shares memory with the entry.
func (e *entry) event(duid []byte, source string, link netip.Prefix) leaseevent.Event {
	a := e.address()
	return leaseevent.Event{Kind: leaseevent.Begin, Source: source, Prefix: a.prefix(), Delegated: e.kind == binding.PD, Link: link,
		Time: e.lt, Valid: e.valid, DUID: duid, Chain: e.chain, Options: e.options}
}

// reportBegin reports a new lease.
func (s *Store) reportBegin(lh uint64, duid []byte, e *entry) {
	s.report(leaseevent.Begin, "", placeLink(lh), duid, e)
	if c := &s.sourceAt(e.source).coverage; c.seen != 0 && e.lt < c.Proven-leaseevent.Exactness {
		s.reportUnseen(leaseevent.Old, duid, e, e.lt, e.expiry())
	}
}

// reportUnseen reports that the client of the lease e may have been without it between two times.
func (s *Store) reportUnseen(reason string, duid []byte, e *entry, from, until binding.Time) {
	if until == never {
		until = 0
	}
	if s.pairs {
		s.reportTimes(leaseevent.Unseen, reason, 0, duid, e, from, until)
	}
}

// reportMissing reports a lease that a sweep keeps although its server lacks it. That is safe for a route, but may name the wrong customer.
func (s *Store) reportMissing(src *source, r record, e packed) {
	if s.events == nil || !src.lacks(e.gen()) || !s.pairs && src.hasLost(s.clock) { // below level 11 a loss puts the whole source in doubt
		return
	}
	if lease := r.unpack(e); s.lastLook(&lease) < s.clock-leaseevent.Exactness {
		s.reportTimes(leaseevent.Doubt, leaseevent.Missing, 0, r.duid(), &lease, max(src.coverage.Proven, lease.lt), 0)
	}
}

// reportSettled ends the doubt about a lease, if it was missing.
func (s *Store) reportSettled(duid []byte, e *entry) {
	if s.events != nil && s.sourceAt(e.source).lacks(e.gen) {
		s.report(leaseevent.Doubt, leaseevent.Settled, 0, duid, e)
	}
}

// reportDeleted reports that one server has deleted the lease e, which stays because of the reporter heir. If only a resync lacks the lease,
// that is no reason for doubt as long as the heir's agent sees it.
func (s *Store) reportDeleted(duid []byte, e *entry, heir *second) {
	if a := s.runningAgent(heir.source, heir.gen); s.speaking != nil || a == nil || a.seenUntil() < s.clock-leaseevent.Exactness {
		s.reportUnseen(leaseevent.Deleted, duid, e, cmp.Or(s.endUnseenSince(e, binding.Deleted), s.clock), e.expiry())
	}
}

// reportEnd reports the end of a lease, unless it only moves.
func (s *Store) reportEnd(lh uint64, duid []byte, e *entry, reason binding.State) {
	if s.events == nil || reason == binding.Moved {
		return
	}
	s.reportTimes(leaseevent.End, reason.String(), placeLink(lh), duid, e, s.endUnseenSince(e, reason), 0)
	if reason != binding.Reassigned { // then its client may still use it
		s.reportSettled(duid, e)
	}
}

// overdueTime returns from when, and for how many seconds, an overdue lease is in doubt: until Maintain has looked at it again.
func (e *entry) overdueTime(now binding.Time) (binding.Time, uint32) {
	return e.expiry(), uint32((now + recheckAfter + markAfter - e.expiry()) / 1000)
}

// AsEvents yields a begin for each lease in force, and the doubts that the state has. The events have no position, and their octets are
// valid until the view is released.
func (v *View) AsEvents(yield func(leaseevent.Event) bool) {
	var p path
	for ok := p.seek(v.clients.root, v.clients.height, &key{}) && p.settle(); ok; ok = p.next() {
		r := p.record()
		for x := range r.all {
			if x.state() != binding.Active {
				continue
			}
			lease, src := r.unpack(x), &v.resyncs[x.source()-1]
			e := lease.event(r.duid(), src.name, cmp.Or(v.links.Prefixes(placeLink(p.place()))...))
			if !yield(e) || !v.yieldDoubts(src, &lease, e, yield) {
				return
			}
		}
	}
	for i := range v.resyncs {
		if src := &v.resyncs[i]; src.coverage.told && !yield(src.unseen(src.coverage.Proven, 0, leaseevent.Away)) {
			return
		}
	}
	for _, x := range v.contests.list {
		if x.until > v.clock && !x.stale && !yield(leaseevent.Event{Kind: leaseevent.Doubt, Reason: leaseevent.Conflict, Source: v.SourceName(x.source), DUID: x.duid,
			Prefix: netip.PrefixFrom(netip.AddrFrom4(x.address), 32), Time: x.noted, Valid: uint32(min((x.until-x.noted)/1000+1, binding.Time(binding.Infinity)))}) {
			return
		}
	}
}

// yieldDoubts yields the doubts about a lease in force, whose begin is e. It returns false if yield does.
func (v *View) yieldDoubts(src *source, lease *entry, e leaseevent.Event, yield func(leaseevent.Event) bool) bool {
	doubt := func(kind leaseevent.Kind, reason string) bool {
		e.Kind, e.Reason = kind, reason
		return yield(e)
	}
	switch {
	case lease.ranOut() && v.pairs:
		e.Seen = lease.lt
		return doubt(leaseevent.Unseen, leaseevent.Overdue) && (!src.lacks(lease.gen) || doubt(leaseevent.Doubt, leaseevent.Missing))
	case lease.ranOut():
		e.Time, e.Valid = lease.overdueTime(v.clock)
		return doubt(leaseevent.Doubt, leaseevent.Overdue)
	case src.lacks(lease.gen) && (v.pairs || !src.hasLost(v.clock)):
		return doubt(leaseevent.Doubt, leaseevent.Missing)
	case lease.replaced && v.pairs:
		e.Seen = lease.lt
		e.Until, _ = binding.Expiry(lease.valid, lease.lt)
		return doubt(leaseevent.Unseen, leaseevent.Deleted)
	}
	return true
}

// reportChange reports that the lease old becomes e, for the same client.
func (s *Store) reportChange(lh uint64, duid []byte, old, e *entry) {
	if s.events == nil {
		return
	}
	if s.pairs && (old.replaced && !e.replaced || old.ranOut() && !e.overdue) {
		s.reportTimes(leaseevent.Doubt, leaseevent.Settled, 0, duid, old, 0, e.lt)
	} else {
		s.reportSettled(duid, old)
	}
	kind, reason, seen := leaseevent.Renew, "", s.unseenSince(old)
	from := max(seen, old.lt)
	if old.source != e.source {
		kind, reason = leaseevent.Move, leaseevent.NewSource
	}
	if !bytes.Equal(old.chain, e.chain) || !bytes.Equal(old.options, e.options) {
		switch before := leaseevent.LineOf(e.ipv4(), old.chain, old.options); {
		case before.Equal(leaseevent.LineOf(e.ipv4(), e.chain, e.options)):
		case before.IsKnown():
			kind, reason, seen = leaseevent.Move, leaseevent.NewLine, s.lineUnseenSince(old)
			from = seen
		default:
			kind, reason = leaseevent.Move, leaseevent.KnownLine
		}
	}
	if seen != 0 && (e.lt > old.lt+halfSecond || e.lt > from+halfSecond) {
		s.reportUnseen(leaseevent.Renewed, duid, old, from, max(e.lt, from))
	}
	s.reportTimes(kind, reason, placeLink(lh), duid, e, seen, 0)
}
