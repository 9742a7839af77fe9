package store

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/leaseevent"
	"github.com/leasehold/leasehold/internal/proof"
)

// The store keeps only the newest version of a lease, so it cannot say later when one began. It reports that as it happens. Nothing in this
// file changes the state.

// ReportEvents makes the store write what happens to its leases to a log; nil turns that off. Only the writer goroutine may call it.
func (s *Store) ReportEvents(to *leaseevent.Log) { s.events = to }

// report reports an event of the lease e, on a link that may be 0.
func (s *Store) report(kind leaseevent.Kind, reason string, link binding.LinkID, duid []byte, e *entry) {
	if s.events == nil {
		return
	}
	event := e.event(duid, s.sourceAt(e.source).name, s.links.FirstPrefix(link))
	event.Clock, event.Index, event.Kind, event.Reason = s.clock, s.index, kind, reason
	s.events.Add(&event)
}

// event returns the begin of a lease, without a position. It shares memory with the entry.
func (e *entry) event(duid []byte, source string, link netip.Prefix) leaseevent.Event {
	a := e.address()
	return leaseevent.Event{Kind: leaseevent.Begin, Source: source, Prefix: a.prefix(), Delegated: e.kind == binding.PD, Link: link,
		Time: e.lt, Valid: e.valid, DUID: duid, Chain: e.chain, Options: e.options}
}

// reportMissing reports a lease that a sweep keeps although its server lacks it. That is safe for a route, but may name the wrong customer.
func (s *Store) reportMissing(src *source, r record, e packed) {
	if s.events != nil && src.lacks(e.gen()) && !src.hasLost(s.clock) {
		lease := r.unpack(e)
		s.report(leaseevent.Doubt, leaseevent.Missing, 0, r.duid(), &lease)
	}
}

// reportSettled ends the doubt about a lease, if it was missing.
func (s *Store) reportSettled(duid []byte, e *entry) {
	if s.events != nil && s.sourceAt(e.source).lacks(e.gen) {
		s.report(leaseevent.Doubt, leaseevent.Settled, 0, duid, e)
	}
}

// reportEnd reports the end of a lease, unless it only moves.
func (s *Store) reportEnd(lh uint64, duid []byte, e *entry, reason binding.State) {
	if reason == binding.Moved {
		return
	}
	if s.report(leaseevent.End, reason.String(), placeLink(lh), duid, e); reason != binding.Reassigned { // then its client may still use it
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
			if !yield(e) {
				return
			}
			overdue := lease.overdue && !lease.extended()
			if e.Kind, e.Reason = leaseevent.Doubt, leaseevent.Missing; overdue {
				e.Reason = leaseevent.Overdue
				e.Time, e.Valid = lease.overdueTime(v.clock)
			}
			if (overdue || src.lacks(lease.gen) && !src.hasLost(v.clock)) && !yield(e) {
				return
			}
		}
	}
	for _, x := range v.contests.list {
		if x.until > v.clock && !x.stale && !yield(leaseevent.Event{Kind: leaseevent.Doubt, Reason: leaseevent.Conflict, Source: v.SourceName(x.source), DUID: x.duid,
			Prefix: netip.PrefixFrom(netip.AddrFrom4(x.address), 32), Time: x.noted, Valid: uint32(min((x.until-x.noted)/1000+1, binding.Time(binding.Infinity)))}) {
			return
		}
	}
}

// reportChange reports that the lease old becomes e, for the same client.
func (s *Store) reportChange(lh uint64, duid []byte, old, e *entry) {
	s.reportSettled(duid, old)
	switch {
	case s.events == nil:
	case (!bytes.Equal(old.chain, e.chain) || !bytes.Equal(old.options, e.options)) &&
		!leaseevent.LineOf(e.ipv4(), old.chain, old.options).Equal(leaseevent.LineOf(e.ipv4(), e.chain, e.options)):
		s.report(leaseevent.Move, "line", placeLink(lh), duid, e)
	case old.source != e.source:
		s.report(leaseevent.Move, "source", placeLink(lh), duid, e)
	default:
		s.report(leaseevent.Renew, "", placeLink(lh), duid, e)
	}
}

// reportProofs reports how complete each source is.
func (s *Store) reportProofs() {
	if s.events == nil {
		return
	}
	for _, src := range s.sources {
		e := s.proofOf(src)
		s.events.Add(&e)
	}
}

// reportInterruption reports the resync st, unless the same agent has read the same data until now. A list lacks the leases that have ended.
func (s *Store) reportInterruption(src *source, st *Statement) {
	if last := src.newest(st.Epoch); s.events != nil && src.proof.complete > 0 && (last == nil || last.Memory != st.Memory) && !s.isFollowed(src, st) {
		e := s.proofOf(src)
		e.Time, e.LeftOut, e.Reason = 0, nil, leaseevent.Interrupted
		s.events.Add(&e)
	}
}

// isFollowed reports whether another agent follows the log of the data that the resync st lists, and is up to date.
func (s *Store) isFollowed(src *source, st *Statement) bool {
	return st.Memory != 0 && slices.ContainsFunc(src.statements, func(x statement) bool {
		a := src.proof.agent(x.Agent)
		return x.Memory == st.Memory && x.Agent != st.Agent && a != nil && a.Database != 0 && !a.Polls && a.Complete >= s.clock-markAfter
	})
}

func (s *Store) proofOf(src *source) leaseevent.Event {
	e := leaseevent.Event{Position: leaseevent.Position{Clock: s.clock, Index: s.index}, Kind: leaseevent.Proof, Source: src.name}
	if src.proof.resynced || len(src.proof.agents) > 0 || s.links.Defines(src.name) {
		if e.Prefix = netip.PrefixFrom(netip.IPv6Unspecified(), 0); src.family == binding.IPv4 {
			e.Prefix = netip.PrefixFrom(netip.IPv4Unspecified(), 0)
		}
		e.Time, e.LeftOut, e.Reason = src.witnessed(s.clock)
	}
	return e
}

// witnessed returns the time at which the store had the leases of the source's servers, and why it is 0 or old. This is stricter than the
// source's own time: no agent proves for its partner, unless it follows the log of their database, and
// all ends must be applied.
func (src *source) witnessed(now binding.Time) (at binding.Time, leftOut []netip.Prefix, why string) {
	c := &src.proof
	at = c.complete
	for i := range c.agents {
		switch a := &c.agents[i]; {
		case !c.awaited(a):
		case a.Partner == proof.Assumed:
			return 0, nil, "its agent gives no proofs"
		case slices.ContainsFunc(c.agents, func(b agent) bool { return a.readsDataOf(&b) && !b.Polls && b.Complete > a.Complete && c.awaited(&b) }):
		default:
			at, leftOut = min(at, a.Complete), append(leftOut, a.LeftOut...)
			if a.Polls {
				why = "its agent has no lease file that is known to be the server's"
			}
		}
	}
	switch {
	case len(c.agents) == 0 || at == 0:
		return 0, nil, "no agent has looked at its server"
	case slices.ContainsFunc(leftOut, func(p netip.Prefix) bool { return p.Bits() == 0 }):
		return 0, nil, "its agent cannot send all leases"
	case src.hasLost(now):
		return 0, nil, "its server has lost leases"
	case src.sweeping || c.suspicion.until > now || c.overdue.count > 0 && (c.overdue.oldest != 0 || c.overdue.walking):
		return 0, nil, "the end of some of its leases is not known"
	}
	return at, leftOut, why
}

// hasLost reports whether clients may use leases that the source's server has lost. Then all its addresses are in doubt.
func (src *source) hasLost(now binding.Time) bool {
	return src.trust.lostUntil > now ||
		slices.ContainsFunc(src.statements, func(x statement) bool { return x.lost && src.stated[x.gen] > 0 && x.began <= src.proof.lostAt })
}
