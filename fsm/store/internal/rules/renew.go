package rules

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// renew applies a report of an address that the client already has on the same link. h is the stored lease.
func (r *Rules) renew(by *source.Reporter, h *table.Handle, duid []byte, e *record.Entry) outcome {
	place, old := h.Place(), h.Entry()
	if r.hasOtherClientID(by, duid, &old, e) {
		return r.resolveConflict(by, place, duid, e, &table.Stored{Place: place, DUID: duid, Entry: old.Clone()})
	}
	r.inferStamp(e, old.LastTransaction, old.Stamp)
	if e.IPv4() {
		r.keepOption82(duid, e, &old)
	}
	if !r.leaseWins(by, duid, &old, e, true) {
		stored := table.Stored{Place: place, DUID: duid, Entry: old.Clone()}
		if old.Source == e.Source && sameIA(&old, e) {
			r.noteOlderVersion(by, h, &stored, e)
		}
		return r.ignoreOlderReport(by, e, &stored)
	}
	if old.Source != e.Source || by.IsOfOtherServer(&old) {
		r.settleConflicts(e)
		r.noteDispute(duid, &old, duid, e)
		if e.IPv4() && r.sources.SettleDisplaced(duid, e) { // see endDisplaced
			r.sources.SettleDeleted(e)
		}
	}
	if !sameIA(&old, e) {
		r.changeIA(by, &table.Stored{Place: place, DUID: duid, Entry: old.Clone()}, e)
		return changed
	}
	by.NoteRepeated(&old, e)
	granted := e.Valid
	r.keepLaterExpiry(by, &old, e)
	if old.Generation != e.Generation || old.Source != e.Source || old.HasOtherClaims() {
		e.OtherClaims = r.claimsAfterWin(e, &old)
	}
	if e.Valid != granted { // the server will drop it earlier, and its next resync must not end it
		e.Generation = by.SharedGenerationAfter(old.Generation)
	}
	sameData := old.Source == e.Source && bytes.Equal(old.Chain, e.Chain) && bytes.Equal(old.LinkName, e.LinkName) && bytes.Equal(old.Options, e.Options)
	if sameData && r.hasSameTimes(by, &old, e) {
		r.noteSentAgain(h, duid, &old, e)
		return unchanged
	}
	e.Change = r.table.NextChange(place, r.Clock)
	r.emitChange(by, place, duid, &old, e)
	if sameData && !old.Reprieved {
		r.table.RenewInPlace(h, duid, &old, e)
	} else {
		e.OtherClaims = e.OtherClaims.Clone()
		r.replaceVersion(place, duid, old.Clone(), e)
	}
	return changed
}

// hasSameTimes reports whether the report e only repeats the times of the stored lease. Relays need not be told of such a report.
func (r *Rules) hasSameTimes(by *source.Reporter, old, e *record.Entry) bool {
	runsLonger := e.LastTransaction > old.LastTransaction+2*record.AgeSlack // cluster time was behind at the first report, and has jumped since
	if by.IsOfPair() {
		runsLonger = e.LastTransaction != old.LastTransaction // see keepLaterExpiry
	}
	return old.Stamp == e.Stamp && sameLifetimes(old, e) && !runsLonger && old.Reprieve() != record.Presumed
}

// noteSentAgain records that the report e has repeated the stored lease unchanged. The lease gets the generation and the claims of e.
func (r *Rules) noteSentAgain(h *table.Handle, duid []byte, old, e *record.Entry) {
	if old.Generation == e.Generation && !old.Replaced {
		return
	}
	r.emitSettled(duid, old)
	r.table.SetGeneration(h, e.Generation)
	r.table.ReplaceClaims(h, duid, old, e.OtherClaims)
}

// noteOlderVersion handles a resync that lists an older version e of a stored lease, because the client has since renewed at another server. The
// lease must not count as missing. Later resyncs of this server must not end it either, because the server lacks the current version. So the lease
// moves to the generation that several agents share, unless the other server's claim already protects it.
func (r *Rules) noteOlderVersion(by *source.Reporter, h *table.Handle, stored *table.Stored, e *record.Entry) {
	old := &stored.Entry
	if by.Resync == nil || by.Resync.All { // it was reported since a complete list began, so that does not end it
		return
	}
	owner, hasClaims := old.OwnerClaim(), r.sources.RunningAgent(e.Source, e.Generation) != nil
	comesBack := hasClaims && r.sources.HasDropped(&owner, old) // a missing lease may also do that between two resyncs
	if !by.Resync.Open && !comesBack {
		return
	}
	by.NoteRepeated(old, e)
	if hasClaims && r.sources.IsOtherServer(&owner, e) {
		return // the other server keeps its claim
	}
	if heir, _ := r.findHolders(old, e); hasClaims && heir.Source != 0 {
		return // noteLoser passes the lease to that server
	}
	if by.IsShared(old.Generation) {
		return
	}
	shared := by.SharedGenerationAfter(old.Generation)
	r.table.SetGeneration(h, shared)
	if old.Replaced { // this report does not confirm the stored version, so the mark stays
		r.table.MarkReplaced(stored.Key())
	}
	if hasClaims {
		old.Generation = shared // so noteLoser records the claim of this server
	}
}

// changeIA gives an address to another identity association of the same client. For relays that is a new lease.
func (r *Rules) changeIA(by *source.Reporter, stored *table.Stored, e *record.Entry) {
	r.endReassigned(by, stored)
	e.Change = r.table.NextChange(stored.Place, r.Clock)
	r.table.Insert(stored.Place, stored.DUID, e)
	r.emitBegin(stored.Place, stored.DUID, e)
	r.movePrefixesWithAddress(stored.DUID, &stored.Entry)
	r.movePrefixesWithAddress(stored.DUID, e)
}

// replaceVersion replaces the stored version of a lease by e. If e came through other relays, it also stores an end for the former relays.
func (r *Rules) replaceVersion(place uint64, duid []byte, old record.Entry, e *record.Entry) {
	r.Links.Acquire(record.LinkOf(place))
	if o := old.Order(); bytes.Equal(old.Chain, e.Chain) {
		r.table.Drop(place, duid, &o)
	} else {
		r.endMoved(place, duid, &old)
	}
	r.table.Insert(place, duid, e)
	if len(old.Chain) == 0 || len(e.Chain) == 0 {
		r.movePrefixesWithAddress(duid, &old)
		r.movePrefixesWithAddress(duid, e)
	}
	r.Links.Release(record.LinkOf(place))
}
