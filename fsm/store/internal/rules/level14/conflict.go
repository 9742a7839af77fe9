package level14

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// An address has at most one active lease. This file decides between a report and what is stored for its address.

// resolveConflict decides between the reported lease e and the stored entry of its address. That entry is an end, another client's lease, or
// the same lease on another link.
func (r *Rules) resolveConflict(by *source.Reporter, place uint64, duid []byte, e *record.Entry, stored *table.Stored) rules.Outcome {
	old, sameClient := &stored.Entry, r.isSameClient(by, stored, duid, e)
	if old.Ended() && !old.Inferred { // it has the time of the end, not of a transaction
		r.inferStamp(e, 0, 0)
		if old.Source == e.Source && sameClient && int32(e.Stamp-old.Stamp) <= 0 {
			r.noteEndedLease(by, old, e)
		}
	} else {
		r.inferStamp(e, old.LastTransaction, old.Stamp)
	}
	sameLease := !old.Ended() && sameClient && rules.SameIA(old, e)
	switch wins := r.takesEffect(by, duid, e, stored); {
	case !wins && sameLease:
		return r.ignoreOldLink(by, e, stored)
	case !wins:
		r.ignoreLoser(by, duid, e, stored)
		return rules.Ignored
	case old.Ended():
		r.noteDisplaced(by, stored, duid, e)
		r.beginLease(by, place, duid, e, nil)
	case sameLease:
		r.moveReportedLease(by, place, e, stored)
	default:
		isFetched := r.isFetchedLoser(by, duid, old, e) || (old.Source == e.Source && r.isGivenBackCopy(duid, old, e))
		r.noteDisplaced(by, stored, duid, e)
		r.endReassigned(by, stored)
		r.noteOverruled(by, stored, duid, e)
		if isFetched {
			r.noteFormerWinner(stored, duid, e)
		}
		r.Sources.KeepClaimsAsContests(stored.DUID, old, e)
		r.beginLease(by, place, duid, e, stored)
	}
	return rules.Changed
}

// isSameClient reports whether the report e of the client duid names the client of the stored entry.
func (r *Rules) isSameClient(by *source.Reporter, stored *table.Stored, duid []byte, e *record.Entry) bool {
	return bytes.Equal(stored.DUID, duid) && !r.hasOtherClientID(by, duid, &stored.Entry, e)
}

// hasOtherClientID reports whether a pair has two IPv4 clients with the MAC address in duid. If it is split, it can give both one address.
func (r *Rules) hasOtherClientID(by *source.Reporter, duid []byte, old, e *record.Entry) bool {
	return e.IPv4() && old.Source == e.Source && record.HaveOtherClientIDs(duid, old.Options, e.Options) && by.IsOfPair()
}

// noteEndedLease handles the report e of a lease whose end is stored. Either its server has missed that end, or it has gone back to older data.
func (r *Rules) noteEndedLease(by *source.Reporter, end, e *record.Entry) {
	r.Sources.NoteUndoneEnd(by, end, e)
	if deleter := r.Sources.FindEnder(end, r.Sources.RunningAgent(e.Source, e.Generation)); deleter != nil && end.State == binding.Deleted {
		r.noteDeletion(e, deleter)
	}
}

// takesEffect reports whether the reported lease e replaces the stored entry of its address. It changes nothing.
func (r *Rules) takesEffect(by *source.Reporter, duid []byte, e *record.Entry, stored *table.Stored) bool {
	sameDUID := r.isSameClient(by, stored, duid, e)
	if sameDUID && sameTransaction(&stored.Entry, e) && r.stillRuns(&stored.Entry, e) {
		return true
	}
	if sameDUID && by.HasPartner() && r.isAtFormerPort(duid, &stored.Entry, e) {
		return false
	}
	return r.leaseWins(by, duid, &stored.Entry, e, sameDUID) || r.outlivesEnd(&stored.Entry, e, sameDUID)
}

// ignoreOldLink handles an outdated report, which names a link that the client has left.
func (r *Rules) ignoreOldLink(by *source.Reporter, e *record.Entry, stored *table.Stored) rules.Outcome {
	if stored.Entry.Source == e.Source {
		var h table.Handle
		if a := e.Address(); r.Table.FindActive(&h, table.Hint{}, stored.Place, stored.DUID, &a) {
			r.noteOlderVersion(by, &h, stored, e)
		}
	}
	return r.ignoreOlderReport(by, e, stored)
}

// ignoreOlderReport handles a report that has lost against an active lease of the same client. It may still bring option 82.
func (r *Rules) ignoreOlderReport(by *source.Reporter, e *record.Entry, stored *table.Stored) rules.Outcome {
	r.noteDispute(stored.DUID, e, stored.DUID, &stored.Entry)
	r.Sources.SettleContest(e) // the server that reports e cannot also have another client's lease of this address
	r.disown(by, stored)
	r.noteLoser(stored, e, rules.SameIA(&stored.Entry, e))
	if e.IPv4() {
		return r.supplyOption82(by, stored, e)
	}
	return rules.Ignored
}

// ignoreLoser handles a reported lease that has lost against an end or another lease. The lease is not stored. But its client may still use it, so
// it may be recorded as a dispute and as a contest.
func (r *Rules) ignoreLoser(by *source.Reporter, duid []byte, e *record.Entry, stored *table.Stored) {
	r.noteDispute(duid, e, stored.DUID, &stored.Entry)
	r.Sources.KeepClaimsAsContests(duid, e, nil)
	if r.hasLostInSplit(by, stored, duid, e) && r.isUnheardOf(by, duid, e) {
		r.Sources.NoteDisplaced(duid, e)
	}
	if !stored.Entry.Ended() {
		r.keepAsLost(by, duid, e, stored)
		r.disown(by, stored)
		r.noteLoser(stored, e, false)
	}
}

// keepAsLost handles a lease that one server has deleted, if either server lists the ended lease e of an earlier client. That server was restored,
// so neither its deletion nor its resync shows a release.
func (r *Rules) keepAsLost(by *source.Reporter, duid []byte, e *record.Entry, stored *table.Stored) {
	old := &stored.Entry
	if !old.Replaced || !by.IsStillListing() || !compareVersions(e, old).isOlder() {
		return
	}
	if old.Source != e.Source || r.Sources.RunningAgent(old.Source, old.Generation) == nil {
		return
	}
	if _, _, hasEnded := r.findEndOf(duid, e, old, false, e.LastTransaction); hasEnded && !old.IsInherited() {
		old.Replaced = false
		r.Table.Edit(stored.Key(), func(x *record.Entry) { x.Replaced = false })
	}
}

// moveReportedLease moves the stored lease to the link that the report e gives it.
func (r *Rules) moveReportedLease(by *source.Reporter, place uint64, e *record.Entry, stored *table.Stored) {
	old, duid := &stored.Entry, stored.DUID
	by.NoteRepeated(old, e)
	e.OtherClaims = r.claimsAfterWin(e, old)
	r.EndMoved(stored.Place, duid, old)
	r.noteOverruled(by, stored, duid, e)
	r.settleConflicts(e)
	e.Change = r.Table.NextChange(place, r.Clock)
	r.EmitChange(by, place, duid, old, e)
	r.Table.Insert(place, duid, e)
	r.MovePrefixesWithAddress(duid, old)
	r.MovePrefixesWithAddress(duid, e)
}

// noteOverruled records a dispute if the report e has replaced a lease that another server still has.
func (r *Rules) noteOverruled(by *source.Reporter, stored *table.Stored, duid []byte, e *record.Entry) {
	old := &stored.Entry
	if !old.Replaced && (old.Source != e.Source || by.IsOfOtherServer(old)) {
		r.noteDispute(stored.DUID, old, duid, e)
	}
}

// leaseWins reports whether the lease e, reported for the client duid, wins against the stored entry. Pass sameDUID as true if both are of one client.
func (r *Rules) leaseWins(by *source.Reporter, duid []byte, old, e *record.Entry, sameDUID bool) bool {
	if old.Source == e.Source {
		return r.versionWins(by, duid, old, e, sameDUID && rules.SameIA(old, e))
	}
	repeated := sameDUID && sameTransaction(old, e)
	at := e.LastTransaction
	if repeated && isCopyOf(e, old) {
		at = old.LastTransaction // two sources calculate slightly different times, and that must not decide which owns the lease
	}
	return r.reportWins(binding.News{Event: binding.Upsert}, by, old, at, repeated)
}

// isCopyOf reports whether e is another source's copy of a stored active lease: it has the same lifetimes and relays, and nearly the same time.
func isCopyOf(e, old *record.Entry) bool {
	if old.Source == e.Source || old.Ended() {
		return false
	}
	return sameLifetimes(old, e) && rules.IsNear(e.LastTransaction, old.LastTransaction, record.ClockSlack) && bytes.Equal(old.Chain, e.Chain)
}

// reportWins reports whether a reported lease or end replaces the stored entry. The argument "at" is the time in the report. This function collects
// the facts, and binding.News.Wins decides.
func (r *Rules) reportWins(n binding.News, by *source.Reporter, old *record.Entry, at binding.Time, repeated bool) bool {
	stored := old.LastEvent()
	if old.Inferred && old.State == binding.Expired {
		stored = old.LastTransaction
	}
	n.SameSource = old.Source == by.Number
	n.Age = binding.CompareAge(at, stored)
	n.Ended = old.Ended()
	n.Swept = old.State == binding.Swept
	n.Higher = by.Name > r.Sources.At(old.Source).Name
	isOlderExpiry := n.Expiry && by.IsOfPair() && !old.Ended() && at < old.Expiry()-record.HalfSecond // the partner has renewed it
	if n.SameSource && isOlderExpiry {
		return false
	}
	if n.SameSource && by.IsOfOtherServer(old) {
		n.SameSource, n.Higher = false, true
		if repeated || rules.IsNear(at, stored, record.HalfSecond) {
			n.Age = binding.Equal
		}
	}
	return n.Wins()
}

// stillRuns reports whether a lease is stored as expired, although the report e from the same source says that it is still valid. It returns false
// if the lease was ended before its expiry. Both entries must come from the same transaction.
func (r *Rules) stillRuns(old, e *record.Entry) bool {
	return old.Source == e.Source && old.State == binding.Expired && old.Until == 0 && e.Expiry() > r.Clock
}

// sameTransaction reports whether two entries of a client have the same identity association and the same known stamp.
func sameTransaction(x, y *record.Entry) bool {
	return x.Stamp == y.Stamp && x.Stamp != 0 && rules.SameIA(x, y)
}

func sameLifetimes(x, y *record.Entry) bool { return x.Preferred == y.Preferred && x.Valid == y.Valid }
