package rules

import (
	"bytes"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// This file updates the lease in the table to match the lease that was derived from the facts. It renews, moves, ends or begins the lease, and emits the
// events.

// renew replaces the stored lease by e, which has the same client. It reports whether relays see a change.
func (r *Derived) renew(e *record.Entry) (isChanged bool) {
	at, old := &r.at, &r.at.Entry
	if !at.hasHandle {
		r.Table.FindActive(&at.handle, table.Hint{}, at.Place, at.DUID, &at.address)
	}
	by, duid, place := at.by, at.DUID, at.Place
	hasSameLink := old.Source == e.Source && bytes.Equal(old.Chain, e.Chain) && bytes.Equal(old.LinkName, e.LinkName)
	hasSameData := hasSameLink && bytes.Equal(old.Options, e.Options)
	hasSameTimes := old.Stamp == e.Stamp && old.Valid == e.Valid && old.LastTransaction == e.LastTransaction && (e.IPv4() || old.Preferred == e.Preferred)
	if hasSameData && hasSameTimes && !r.mayHaveOtherLink() {
		r.noteSentAgain(e)
		return false
	}
	if !hasSameLink || r.mayHaveOtherLink() {
		place = r.Table.PlaceOn(r.ChooseLink(e, duid), duid)
	}
	r.notePassed(e)
	e.Change = r.Table.NextChange(place, r.Clock)
	if hasSameData && place == at.Place && !old.Reprieved && !e.Replaced {
		r.EmitChange(by, place, duid, old, e)
		r.Table.RenewInPlace(&at.handle, duid, old, e)
		return true
	}
	former, next := old.Clone(), e.Clone()
	r.emitDeletion(&former, &next)
	if place == at.Place {
		r.EmitChange(by, place, duid, &former, &next)
		r.ReplaceVersion(place, duid, former, &next)
		return true
	}
	r.Links.Acquire(record.LinkOf(place))
	defer r.Links.Release(record.LinkOf(place))
	r.EndMoved(at.Place, duid, &former)
	next.Change = r.Table.NextChange(place, r.Clock)
	r.EmitChange(by, place, duid, &former, &next)
	r.Table.Insert(place, duid, &next)
	r.MovePrefixesWithAddress(duid, &former)
	r.MovePrefixesWithAddress(duid, &next)
	return true
}

// mayHaveOtherLink reports whether the report has the same client, source, relays and link name as the stored lease, but belongs on another link. That can
// happen after the definitions of the links have changed.
func (r *Derived) mayHaveOtherLink() bool {
	at := &r.at
	if at.report == nil || at.reportedPlace == at.Place || at.report.Server.Source != at.Entry.Source || !at.isOfStoredClient(at.report) {
		return false
	}
	// If the report has inherited its relays from the stored lease, ignore reportedPlace, because that place was chosen without those relays.
	isOwnChain := at.report.HasPort || len(at.report.Chain) == 0
	return isOwnChain && bytes.Equal(at.report.Chain, at.Entry.Chain) && bytes.Equal(at.report.LinkName, at.Entry.LinkName)
}

// noteSentAgain handles a lease e whose data and times equal those of the stored lease. It only updates the record of which servers have the lease, so
// relays see no change.
func (r *Derived) noteSentAgain(e *record.Entry) {
	at, old := &r.at, &r.at.Entry
	hasSameOwner := old.Generation == e.Generation && old.Replaced == e.Replaced && old.Preferred == e.Preferred
	if hasSameOwner && old.OtherClaims.Equal(&e.OtherClaims) {
		return
	}
	if old.Generation != e.Generation && at.report != nil {
		r.EmitSettled(at.DUID, old)
	}
	r.notePassed(e)
	r.emitDeletion(old, e)
	if !e.Replaced && old.Preferred == e.Preferred {
		r.Table.SetGeneration(&at.handle, e.Generation)
		r.Table.ReplaceClaims(&at.handle, at.DUID, old, e.OtherClaims)
		return
	}
	claims := e.OtherClaims.Clone()
	r.Table.Edit(at.Key(), func(x *record.Entry) {
		x.Generation, x.Replaced, x.Preferred, x.OtherClaims = e.Generation, e.Replaced, e.Preferred, claims
	})
}

// notePassed updates the statistics of a running sweep. It counts the stored lease if that lease passes to another source or agent instead of ending. The
// parameter e is the new version of the lease.
func (r *Derived) notePassed(e *record.Entry) {
	old := &r.at.Entry
	switch src := r.Sources.At(old.Source); {
	case !src.Sweeping:
	case e.Source != old.Source && src.StateAfterSweep(old.Generation, old.Stamp, old.Valid, false) == binding.Swept:
		src.Passed.Sources++
	case r.at.isForgotten:
		src.Passed.Agents++
	}
}

// emitDeletion emits an event if one server has just deleted the lease, and another server still has it. The parameter old is the stored version, and e is
// the new version.
func (r *Derived) emitDeletion(old, e *record.Entry) {
	if r.Events == nil || !e.Replaced || old.Replaced {
		return
	}
	if slices.ContainsFunc(r.at.facts, func(x copies.Fact) bool { return x.End >= copies.Deleted && x.Seen == r.Clock }) {
		heir := e.OwnerClaim()
		r.EmitDeleted(r.at.by, r.at.DUID, old, &heir)
	}
}

// reasonOfEnd returns the reason why the stored lease ends. The parameter hasSuccessor says whether another lease takes its place.
func (r *Derived) reasonOfEnd(hasSuccessor bool) binding.State {
	at := &r.at
	var last *copies.Fact
	for i := range at.facts {
		if x := &at.facts[i]; x.End != copies.NoEnd && at.isOfStoredClient(x) && (last == nil || x.Seen > last.Seen) {
			last = x
		}
	}
	switch {
	case at.hasExpired:
		return binding.Expired
	case at.report != nil && hasSuccessor:
		return binding.Reassigned
	case last != nil:
		return last.Reason
	case hasSuccessor && at.facts.UseOfClient(&copies.Fact{DUID: at.DUID, IAID: at.Entry.IAID}) != copies.Gone:
		return binding.Reassigned
	}
	return binding.Swept
}

// replaceLease ends the stored lease with the given reason, if the address has an active lease. Then it stores e as a new lease of the client duid. If
// duid is empty, no new lease is stored.
func (r *Derived) replaceLease(reason binding.State, duid []byte, e *record.Entry) {
	at := &r.at
	by, next, former, wasActive := at.by, e.Clone(), at.Stored, at.isActive
	var place uint64
	if len(duid) > 0 {
		place = r.Table.PlaceOn(r.ChooseLink(&next, duid), duid)
		r.Links.Acquire(record.LinkOf(place))
		defer r.Links.Release(record.LinkOf(place))
	}
	if wasActive {
		if at.hasHandle {
			former.Entry = former.Entry.Clone()
		}
		r.endLease(&former, reason)
	}
	if len(duid) > 0 {
		next.Change = r.Table.NextChange(place, r.Clock)
		r.EmitBegin(place, duid, &next)
		r.Table.Insert(place, duid, &next)
	}
	if wasActive {
		r.MovePrefixesWithAddress(former.DUID, &former.Entry)
	}
	if len(duid) > 0 {
		r.MovePrefixesWithAddress(duid, &next)
		if at.report != nil && bytes.Equal(at.report.DUID, duid) {
			r.ReplaceMissing(by, record.LinkOf(place), duid, &next) // this must come last, because it loads other addresses and so overwrites r.at
		}
	}
}

// endLease stores the end of the stored lease. If the report that is being applied has ended the lease, the end gets the time from that report. Otherwise,
// and for an expiry, the end keeps the time of the lease's last transaction.
func (r *Derived) endLease(stored *table.Stored, reason binding.State) {
	at, old := &r.at, &stored.Entry
	at.hasEnded = true
	if at.end == nil || at.end.Reason != reason || reason == binding.Expired {
		r.StoreInferredEnd(at.by, stored.Place, stored.DUID, old, reason)
		return
	}
	end := *old
	end.State, end.Source, end.Generation = reason, at.by.Number, at.by.Generation
	// Never date the end before the lease's last transaction. A router would assume that such an end belongs to another copy of the lease.
	end.LastTransaction = max(record.ClampTime(at.end.Binding.LastTransaction), old.LastTransaction)
	end.SetEnder(at.by.Session)
	r.StoreEnd(at.by, stored.Place, stored.DUID, old, &end)
}
