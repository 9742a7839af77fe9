package rules

import (
	"bytes"
	"cmp"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/internal/leaseevent"
)

// The store keeps only the newest version of a lease, so it cannot say later when one began. It reports that as it happens. Nothing in this
// file changes the state.

// Emit adds an event about the lease e to the event log. It does nothing if the store keeps no events. Pass 0 as link for an event that names no link.
func (r *Rules) Emit(kind leaseevent.Kind, reason string, link binding.LinkID, duid []byte, e *record.Entry) {
	r.emitWithTimes(kind, reason, link, duid, e, 0, 0)
}

// emitWithTimes is like Emit, for an event that has the fields Seen and Until.
func (r *Rules) emitWithTimes(kind leaseevent.Kind, reason string, link binding.LinkID, duid []byte, e *record.Entry, seen, until binding.Time) {
	if r.Events == nil {
		return
	}
	event := beginEvent(e, duid, r.Sources.At(e.Source).Name, r.Links.FirstPrefix(link))
	event.Clock, event.Index, event.Kind, event.Reason, event.Seen, event.Until = r.Clock, r.Index, kind, reason, seen, until
	r.Events.Add(&event)
}

// beginEvent returns the Begin event of a lease, with Clock and Index not set. The event shares memory with the entry.
func beginEvent(e *record.Entry, duid []byte, source string, link netip.Prefix) leaseevent.Event {
	a := e.Address()
	return leaseevent.Event{Kind: leaseevent.Begin, Source: source, Prefix: a.Prefix(), Delegated: e.Kind == binding.PD, Link: link,
		Time: e.LastTransaction, Valid: e.Valid, DUID: duid, Chain: e.Chain, Options: e.Options}
}

// EmitBegin emits the Begin event of the new lease e. It also emits an Unseen event if the lease is reported too late: the agents had already proved that
// the cluster had all leases up to a time well after the transaction of e.
func (r *Rules) EmitBegin(place uint64, duid []byte, e *record.Entry) {
	r.Emit(leaseevent.Begin, "", record.LinkOf(place), duid, e)
	if c := &r.Sources.At(e.Source).Coverage; c.Seen != 0 && e.LastTransaction < c.Proven-leaseevent.Exactness {
		r.emitUnseen(leaseevent.Old, duid, e, e.LastTransaction, e.Expiry())
	}
}

// emitUnseen emits an Unseen event: between the two times, the cluster cannot prove that the client had the lease e.
func (r *Rules) emitUnseen(reason string, duid []byte, e *record.Entry, from, until binding.Time) {
	if until == record.Never {
		until = 0
	}
	r.emitWithTimes(leaseevent.Unseen, reason, 0, duid, e, from, until)
}

// EmitMissing emits a Doubt event for a lease that the sweep keeps although its server no longer has it. There is no event if an agent has seen the lease
// recently. Keeping such a lease does no harm to routing, but a reader of events could attribute the address to the wrong customer.
func (r *Rules) EmitMissing(src *source.Source, rec record.Record, e record.Packed) {
	if r.Events == nil || !src.Lacks(e.Generation()) {
		return
	}
	if lease := rec.Unpack(e); r.Sources.LastLook(&lease) < r.Clock-leaseevent.Exactness {
		r.emitWithTimes(leaseevent.Doubt, leaseevent.Missing, 0, rec.DUID(), &lease, max(src.Coverage.Proven, lease.LastTransaction), 0)
	}
}

// EmitSettled emits the event that ends the doubt about the lease e. It does so only if e was missing at its server.
func (r *Rules) EmitSettled(duid []byte, e *record.Entry) {
	if r.Events != nil && r.Sources.At(e.Source).Lacks(e.Generation) {
		r.Emit(leaseevent.Doubt, leaseevent.Settled, 0, duid, e)
	}
}

// EmitDeleted emits an Unseen event for the lease e, which one server has deleted. The lease stays active because another server still has it; the
// parameter "heir" is that server's claim.
//
// A sweep passes nil as the parameter "by". In that case there is no event if the other server's agent has checked that server recently.
func (r *Rules) EmitDeleted(by *source.Reporter, duid []byte, e *record.Entry, heir *record.Claim) {
	if a := r.Sources.RunningAgent(heir.Source, heir.Generation); by != nil || a == nil || a.SeenUntil() < r.Clock-leaseevent.Exactness {
		r.emitUnseen(leaseevent.Deleted, duid, e, cmp.Or(r.Sources.EndUnseenSince(by, e, binding.Deleted), r.Clock), e.Expiry())
	}
}

// emitEnd reports the end of a lease, unless it only moves.
func (r *Rules) emitEnd(by *source.Reporter, place uint64, duid []byte, e *record.Entry, reason binding.State) {
	if r.Events == nil || reason == binding.Moved {
		return
	}
	r.emitWithTimes(leaseevent.End, reason.String(), record.LinkOf(place), duid, e, r.Sources.EndUnseenSince(by, e, reason), 0)
	if reason != binding.Reassigned { // after a reassignment the doubt stays, because the former client may still use the address
		r.EmitSettled(duid, e)
	}
}

// overdueTime returns the start and the length, in seconds, of the doubt about an overdue lease. The doubt lasts from the lease's expiry until a
// tick checks the lease again.
func overdueTime(e *record.Entry, now binding.Time) (binding.Time, uint32) {
	return e.Expiry(), uint32((now + RecheckAfter + source.MarkAfter - e.Expiry()) / 1000)
}

// yieldDoubts yields the Doubt and Unseen events of an active lease. It builds them from e, the lease's Begin event. It returns false if yield
// returns false.
func yieldDoubts(v *source.View, src *source.Source, lease *record.Entry, e leaseevent.Event, yield func(leaseevent.Event) bool) bool {
	doubt := func(kind leaseevent.Kind, reason string) bool {
		e.Kind, e.Reason = kind, reason
		return yield(e)
	}
	switch {
	case lease.Reprieve() == record.RanOut:
		e.Seen = lease.LastTransaction
		return doubt(leaseevent.Unseen, leaseevent.Overdue) && (!src.Lacks(lease.Generation) || doubt(leaseevent.Doubt, leaseevent.Missing))
	case src.Lacks(lease.Generation):
		return doubt(leaseevent.Doubt, leaseevent.Missing)
	case lease.Replaced:
		e.Seen = lease.LastTransaction
		e.Until, _ = binding.Expiry(lease.Valid, lease.LastTransaction)
		return doubt(leaseevent.Unseen, leaseevent.Deleted)
	}
	return true
}

// EmitChange emits the events for a lease that is renewed or moved, and keeps its client. The parameter old is the stored version, and e is the new
// version.
func (r *Rules) EmitChange(by *source.Reporter, place uint64, duid []byte, old, e *record.Entry) {
	if r.Events == nil {
		return
	}
	// A copy that is no newer than the stored version does not confirm the lease, because the client may have released the lease since.
	isOldCopy := e.LastTransaction <= old.LastTransaction
	confirmed := old.Replaced && !e.Replaced && !isOldCopy || old.Reprieve() == record.RanOut && !e.Reprieved
	if confirmed {
		r.emitWithTimes(leaseevent.Doubt, leaseevent.Settled, 0, duid, old, 0, e.LastTransaction)
	} else {
		r.EmitSettled(duid, old)
	}
	kind, reason, seen := leaseevent.Renew, "", r.Sources.UnseenSince(by, old)
	from := max(seen, old.LastTransaction)
	if old.Source != e.Source {
		kind, reason = leaseevent.Move, leaseevent.NewSource
	}
	if !bytes.Equal(old.Chain, e.Chain) || !bytes.Equal(old.Options, e.Options) {
		switch before := leaseevent.LineOf(e.IPv4(), old.Chain, old.Options); {
		case before.Equal(leaseevent.LineOf(e.IPv4(), e.Chain, e.Options)):
		case before.IsKnown():
			kind, reason, seen = leaseevent.Move, leaseevent.NewLine, r.Sources.LineUnseenSince(by, old)
			from = seen
		default:
			kind, reason = leaseevent.Move, leaseevent.KnownLine
		}
	}
	if seen != 0 && (e.LastTransaction > old.LastTransaction+record.HalfSecond || e.LastTransaction > from+record.HalfSecond) {
		r.emitUnseen(leaseevent.Renewed, duid, old, from, max(e.LastTransaction, from))
	}
	r.emitWithTimes(kind, reason, record.LinkOf(place), duid, e, seen, 0)
}

// LeaseAsEvents yields the begin of an active lease, and the doubts about it. It returns false if yield does.
func LeaseAsEvents(v *source.View, id binding.LinkID, duid []byte, lease *record.Entry, yield func(leaseevent.Event) bool) bool {
	src := v.At(lease.Source)
	e := beginEvent(lease, duid, src.Name, cmp.Or(v.Links.Prefixes(id)...))
	return yield(e) && yieldDoubts(v, src, lease, e, yield)
}
