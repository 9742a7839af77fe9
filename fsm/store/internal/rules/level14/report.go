package level14

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// ApplyLease applies a report that a client has a lease. There are three cases: the address is new, the client renews it, or the report conflicts
// with the stored entry of the address.
func (r *Rules) ApplyLease(by *source.Reporter, b *binding.Binding, hint table.Hint) rules.Outcome {
	a := record.AddressOf(b.Key())
	e := record.Entry{
		Kind: b.Kind, Bits: a.Bits, Generation: by.Generation, Octets: a.Octets, Source: by.Number, IAID: b.IAID,
		Preferred: b.Preferred, Valid: b.Valid, Stamp: b.Stamp, LastTransaction: record.ClampTime(b.LastTransaction),
		Chain: b.Chain, LinkName: b.LinkName, Options: b.Options,
	}
	if e.IPv4() {
		e.Preferred = 0 // IPv4 uses this field for another purpose: see record.Entry.Option82Time
		by.Trust.NoteLeaseTime(e.Valid)
	}
	place := r.Table.HintedPlace(hint)
	if place == 0 {
		place = r.Table.PlaceOn(r.ChooseLink(&e, b.DUID), b.DUID)
	}
	if hint.SeemsNew() && r.addIfNew(by, hint, place, b.DUID, &e) {
		return rules.Changed
	}
	home := record.LinkOf(place)
	var h table.Handle
	if r.Table.FindActive(&h, hint, place, b.DUID, &a) {
		if len(e.Chain) == 0 && h.HasChain() {
			if old := h.Entry(); r.KeepsRelays(b.DUID, &e, home, &old, home) {
				return r.applyWithRelays(by, b, old.Chain)
			}
		}
		return r.renew(by, &h, b.DUID, &e)
	}
	stored, found := r.Table.FindAddress(&a)
	sameClient := found && r.isSameClient(by, &stored, b.DUID, &e)
	// Hold a reference, so that the link exists while the client's other records move. If the link was derived from this lease and stays unused, Release
	// removes the link.
	r.Links.Acquire(home)
	if sameClient && r.KeepsRelays(b.DUID, &e, home, &stored.Entry, record.LinkOf(stored.Place)) {
		r.Links.Release(home)
		return r.applyWithRelays(by, b, stored.Entry.Chain)
	}
	defer r.Links.Release(home)
	if !found || r.isKeptOnlyForRelays(&stored.Entry) {
		r.inferStamp(&e, 0, 0)
		r.beginLease(by, place, b.DUID, &e, nil)
		return rules.Changed
	}
	if sameClient && e.IPv4() {
		r.keepOption82(b.DUID, &e, &stored.Entry)
	}
	return r.resolveConflict(by, place, b.DUID, &e, &stored)
}

// addIfNew is the fast path for a lease whose address is not in the table. It returns false, and changes nothing, if the address may be there.
func (r *Rules) addIfNew(by *source.Reporter, hint table.Hint, place uint64, duid []byte, e *record.Entry) bool {
	var slot table.Slot
	if !r.Table.FindSlot(&slot, hint) {
		return false
	}
	r.inferStamp(e, 0, 0)
	r.settleConflicts(e)
	e.Change = r.Table.NextChange(place, r.Clock)
	r.Table.AddAt(&slot, hint, place, duid, e)
	r.EmitBegin(place, duid, e)
	r.MovePrefixesWithAddress(duid, e)
	r.replaceMissing(by, record.LinkOf(place), duid, e)
	return true
}

// beginLease stores a lease that is new for its client. The parameter former is the lease that has just ended to make room for the new lease, or nil.
func (r *Rules) beginLease(by *source.Reporter, place uint64, duid []byte, e *record.Entry, former *table.Stored) {
	r.settleConflicts(e)
	e.Change = r.Table.NextChange(place, r.Clock)
	r.EmitBegin(place, duid, e)
	r.Table.Insert(place, duid, e)
	if former != nil {
		r.MovePrefixesWithAddress(former.DUID, &former.Entry)
	}
	r.MovePrefixesWithAddress(duid, e)
	r.replaceMissing(by, record.LinkOf(place), duid, e)
}

// inferStamp sets e.Stamp if the report has no stamp. The stamp identifies the transaction, and so distinguishes a renewal from a repeated report. If the
// time of e is close to storedTime, e gets storedStamp. Otherwise e gets a new stamp.
func (r *Rules) inferStamp(e *record.Entry, storedTime binding.Time, storedStamp uint32) {
	switch {
	case e.Stamp != 0:
	case rules.IsNear(e.LastTransaction, storedTime, record.AgeSlack):
		e.Stamp = storedStamp
	default:
		e.Stamp = uint32(e.LastTransaction / 1000)
	}
}

// isKeptOnlyForRelays reports whether the ended lease e is still stored only because its relay chain may be needed. Such an entry never prevents a new
// lease of the address.
func (r *Rules) isKeptOnlyForRelays(e *record.Entry) bool {
	return e.KeptForRelays && max(record.ChangeTime(e.Change)+r.Table.History, e.Until) <= r.Clock
}

// applyWithRelays applies the reported lease b as if b had the given relay chain. The chain may decide which link the lease belongs to.
func (r *Rules) applyWithRelays(by *source.Reporter, b *binding.Binding, chain []byte) rules.Outcome {
	kept := *b
	kept.Chain = bytes.Clone(chain)
	return r.ApplyLease(by, &kept, table.Hint{})
}
