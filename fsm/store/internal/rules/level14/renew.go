package level14

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// renew applies a report of an address that the client already has on the same link. h is the stored lease.
func (r *Rules) renew(by *source.Reporter, h *table.Handle, duid []byte, e *record.Entry) rules.Outcome {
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
		if old.Source == e.Source && rules.SameIA(&old, e) {
			r.noteOlderVersion(by, h, &stored, e)
		}
		return r.ignoreOlderReport(by, e, &stored)
	}
	if old.Source != e.Source || by.IsOfOtherServer(&old) {
		r.settleConflicts(e)
		r.noteDispute(duid, &old, duid, e)
		// If this client was recorded as displaced from the address by another client, remove that record: the client has the lease again. See also
		// endDisplaced.
		if e.IPv4() && r.Sources.SettleDisplaced(duid, e) {
			r.Sources.SettleDeleted(e)
		}
	}
	if !rules.SameIA(&old, e) {
		r.changeIA(by, &table.Stored{Place: place, DUID: duid, Entry: old.Clone()}, e)
		return rules.Changed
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
		return rules.Unchanged
	}
	e.Change = r.Table.NextChange(place, r.Clock)
	r.EmitChange(by, place, duid, &old, e)
	if sameData && !old.Reprieved {
		r.Table.RenewInPlace(h, duid, &old, e)
	} else {
		e.OtherClaims = e.OtherClaims.Clone()
		r.ReplaceVersion(place, duid, old.Clone(), e)
	}
	return rules.Changed
}

// hasSameTimes reports whether the report e only repeats the times of the stored lease. Relays need not be told of such a report.
func (r *Rules) hasSameTimes(by *source.Reporter, old, e *record.Entry) bool {
	// The same transaction can get a much later time, if cluster time was behind at the first report and has jumped forward since.
	runsLonger := e.LastTransaction > old.LastTransaction+2*record.AgeSlack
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
	r.EmitSettled(duid, old)
	r.Table.SetGeneration(h, e.Generation)
	r.Table.ReplaceClaims(h, duid, old, e.OtherClaims)
}

// noteOlderVersion handles a resync that lists an older version e of a stored lease, because the client has since renewed at another server. The
// lease must not count as missing. Later resyncs of this server must not end it either, because the server lacks the current version. So the lease
// moves to the generation that several agents share, unless the other server's claim already protects it.
func (r *Rules) noteOlderVersion(by *source.Reporter, h *table.Handle, stored *table.Stored, e *record.Entry) {
	old := &stored.Entry
	if by.Resync == nil || by.Resync.All { // it was reported since a complete list began, so that does not end it
		return
	}
	owner, hasClaims := old.OwnerClaim(), r.Sources.RunningAgent(e.Source, e.Generation) != nil
	// A missing lease may also come back in an older version while no resync is open.
	comesBack := hasClaims && r.Sources.HasDropped(&owner, old)
	if !by.Resync.Open && !comesBack {
		return
	}
	by.NoteRepeated(old, e)
	if hasClaims && r.Sources.IsOtherServer(&owner, e) {
		return // the other server keeps its claim
	}
	if heir, _ := r.findHolders(old, e); hasClaims && heir.Source != 0 {
		return // noteLoser passes the lease to that server
	}
	if by.IsShared(old.Generation) {
		return
	}
	shared := by.SharedGenerationAfter(old.Generation)
	r.Table.SetGeneration(h, shared)
	// SetGeneration has cleared the mark Replaced. Set the mark again, because this report does not confirm the stored version.
	if old.Replaced {
		r.Table.MarkReplaced(stored.Key())
	}
	if hasClaims {
		old.Generation = shared // so noteLoser records the claim of this server
	}
}

// changeIA gives an address to another identity association of the same client. For relays that is a new lease.
func (r *Rules) changeIA(by *source.Reporter, stored *table.Stored, e *record.Entry) {
	r.endReassigned(by, stored)
	e.Change = r.Table.NextChange(stored.Place, r.Clock)
	r.Table.Insert(stored.Place, stored.DUID, e)
	r.EmitBegin(stored.Place, stored.DUID, e)
	r.MovePrefixesWithAddress(stored.DUID, &stored.Entry)
	r.MovePrefixesWithAddress(stored.DUID, e)
}
