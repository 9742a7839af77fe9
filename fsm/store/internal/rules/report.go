package rules

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// This file applies what a source reports. A lease that its client already has on the same link goes on to renew.go, and an end to end.go.

// Batch holds the changes of one source from one log entry. Store.Apply keeps no reference to the slices in a Batch.
type Batch struct {
	Index   uint64       // index of the log entry
	Clock   binding.Time // cluster time after the log entry
	Source  string
	Epoch   uint64 // epoch of the session that sent the changes; 0 if unknown
	Changes []binding.Change
}

// ApplyBatch applies the changes of one source in order.
func (r *Rules) ApplyBatch(b Batch) (c Counts) {
	src := r.sources.FindOrAdd(b.Source)
	if src == nil {
		return Counts{Ignored: uint64(len(b.Changes))}
	}
	by := r.sources.ReporterOf(src, b.Epoch)
	isLease := func(c binding.Change) bool { return c.Event == binding.Upsert }
	if a := r.sources.RunningAgent(src.Number, by.Generation); a != nil && a.InMaintenance() && slices.ContainsFunc(b.Changes, isLease) {
		r.sources.EndMaintenance(src, a.Agent)
	}
	for changes := range slices.Chunk(b.Changes, table.PrefetchLimit) {
		hints := r.table.Prefetch(src.Name, changes)
		for i := range changes {
			c.tally(r.applyChange(&by, &changes[i], hints[i]))
		}
	}
	r.reviewAtOnce()
	return c
}

func (r *Rules) applyChange(by *source.Reporter, c *binding.Change, hint table.Hint) outcome {
	if !r.sources.AdoptFamily(by.Source, c.Family()) {
		return ignored
	}
	switch c.Event {
	case binding.Upsert:
		return r.applyLease(by, &c.Binding, hint)
	case binding.End:
		return r.endReported(by, c)
	case binding.DefineLink:
		return r.defineLink(by, c.Link)
	case binding.RemoveLink:
		return r.removeLink(by, c.Link.Label)
	}
	return ignored
}

// applyLease applies a report that a client has a lease. There are three cases: the address is new, the client renews it, or the report conflicts
// with the stored entry of the address.
func (r *Rules) applyLease(by *source.Reporter, b *binding.Binding, hint table.Hint) outcome {
	a := record.AddressOf(b.Key())
	e := record.Entry{
		Kind: b.Kind, Bits: a.Bits, Generation: by.Generation, Octets: a.Octets, Source: by.Number, IAID: b.IAID,
		Preferred: b.Preferred, Valid: b.Valid, Stamp: b.Stamp, LastTransaction: record.ClampTime(b.LastTransaction),
		Chain: b.Chain, LinkName: b.LinkName, Options: b.Options,
	}
	if e.IPv4() {
		e.Preferred = 0 // see Option82Time
		by.Trust.NoteLeaseTime(e.Valid)
	}
	place := r.table.HintedPlace(hint)
	if place == 0 {
		place = r.table.PlaceOn(r.chooseLink(&e, b.DUID), b.DUID)
	}
	if hint.SeemsNew() && r.addIfNew(by, hint, place, b.DUID, &e) {
		return changed
	}
	home := record.LinkOf(place)
	var h table.Handle
	if r.table.FindActive(&h, hint, place, b.DUID, &a) {
		if len(e.Chain) == 0 && h.HasChain() {
			if old := h.Entry(); r.keepsRelays(b.DUID, &e, home, &old, home) {
				return r.applyWithRelays(by, b, old.Chain)
			}
		}
		return r.renew(by, &h, b.DUID, &e)
	}
	stored, found := r.table.FindAddress(&a)
	sameClient := found && r.isSameClient(by, &stored, b.DUID, &e)
	r.Links.Acquire(home) // keeps the link while the client's other records move; Release removes a made-up link that stays unused
	if sameClient && r.keepsRelays(b.DUID, &e, home, &stored.Entry, record.LinkOf(stored.Place)) {
		r.Links.Release(home)
		return r.applyWithRelays(by, b, stored.Entry.Chain)
	}
	defer r.Links.Release(home)
	if !found || r.isKeptOnlyForRelays(&stored.Entry) {
		r.inferStamp(&e, 0, 0)
		r.beginLease(by, place, b.DUID, &e, nil)
		return changed
	}
	if sameClient && e.IPv4() {
		r.keepOption82(b.DUID, &e, &stored.Entry)
	}
	return r.resolveConflict(by, place, b.DUID, &e, &stored)
}

// addIfNew is the fast path for a lease whose address is not in the table. It returns false, and changes nothing, if the address may be there.
func (r *Rules) addIfNew(by *source.Reporter, hint table.Hint, place uint64, duid []byte, e *record.Entry) bool {
	var slot table.Slot
	if !r.table.FindSlot(&slot, hint) {
		return false
	}
	r.inferStamp(e, 0, 0)
	r.settleConflicts(e)
	e.Change = r.table.NextChange(place, r.Clock)
	r.table.AddAt(&slot, hint, place, duid, e)
	r.emitBegin(place, duid, e)
	r.movePrefixesWithAddress(duid, e)
	r.replaceMissing(by, record.LinkOf(place), duid, e)
	return true
}

// beginLease stores a lease that is new for its client. former is the lease that has just ended to make room for it, or nil.
func (r *Rules) beginLease(by *source.Reporter, place uint64, duid []byte, e *record.Entry, former *table.Stored) {
	r.settleConflicts(e)
	e.Change = r.table.NextChange(place, r.Clock)
	r.emitBegin(place, duid, e)
	r.table.Insert(place, duid, e)
	if former != nil {
		r.movePrefixesWithAddress(former.DUID, &former.Entry)
	}
	r.movePrefixesWithAddress(duid, e)
	r.replaceMissing(by, record.LinkOf(place), duid, e)
}

// inferStamp sets e.Stamp, which identifies the transaction, if the report has none. If e's time is close to the stored time, e gets the stored
// stamp; otherwise it gets a new one. The stamp is needed to distinguish a renewal from a repeated report.
func (r *Rules) inferStamp(e *record.Entry, storedTime binding.Time, storedStamp uint32) {
	switch {
	case e.Stamp != 0:
	case isNear(e.LastTransaction, storedTime, record.AgeSlack):
		e.Stamp = storedStamp
	default:
		e.Stamp = uint32(e.LastTransaction / 1000)
	}
}
