package rules

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// Only this file ends leases. There is one function for each cause:
//
//	function         cause                                                                  state of the end
//	endReported      a source reports a release, a decline, an expiry or a deletion         as reported
//	endReassigned    the address goes to another client, or another identity association    Reassigned
//	endMoved         the lease goes on behind other relays, or on another link              Moved
//	endExpired       it has run out, and a renewal is ruled out or the grace time is over   Expired
//	endSuperseded    it has run out, and a newer lease contradicts it                       Expired
//	endSwept         a resync proves that its server has removed it, or an operator asks    Swept
//	endReplaced      its server lacks it, and its client has another or a partner ended it  Expired
//	endPresumed      one server has deleted it, and its partner turns out not to have it    Deleted
//
// Each first decides, which changes nothing, and then acts. The order of the effects is part of the format level.

// reportedEnd is what a reported end does to the active lease of its address.
type reportedEnd uint8

const (
	endIsForOtherLease reportedEnd = iota // nothing happens
	endIsTooOld                           // the lease stays, and the reporter loses its claim
	endIsDeletion                         // the lease ends, unless another server has it
	endIsExpiry                           // the lease ends, and keeps the time of its last transaction
	endIsTransaction                      // the lease ends at the reported time
)

// judgeReportedEnd decides what the reported end c does to the stored active lease.
func (r *Rules) judgeReportedEnd(by *source.Reporter, c *binding.Change, report *record.Entry, stored *table.Stored) reportedEnd {
	b, old := &c.Binding, &stored.Entry
	namesClient, ownLease := len(b.DUID) > 0, old.Source == by.Number
	expiry := c.Reason == binding.Expired
	// A server that has got the lease by withdrawClaim may know only an older transaction.
	inherited := old.Replaced && ownLease && old.Generation == by.Generation
	winsByOrder := !expiry && (inherited || r.endWinsByOrder(by, old))
	newEnough := winsByOrder || r.reportWins(binding.News{Event: binding.End, Expiry: expiry}, by, old, record.ClampTime(b.LastTransaction), false)
	switch {
	case namesClient && (!r.isSameClient(by, stored, b.DUID, report) || b.IAID != old.IAID):
		return endIsForOtherLease
	case !namesClient && old.IPv4() && !ownLease: // it may mean a lease that has lost against this one
		return endIsForOtherLease
	case !namesClient && c.Reason == binding.Deleted && ownLease && r.hasLost(by, old): // it means what a restore has brought
		return endIsForOtherLease
	case !newEnough, r.mayReleaseEarlierLease(by, c, old):
		return endIsTooOld
	case c.Reason == binding.Deleted:
		return endIsDeletion
	case expiry:
		return endIsExpiry
	}
	return endIsTransaction
}

// mayReleaseEarlierLease reports whether a resync may repeat an old release c, after which the client has got the lease e from the reporter's partner.
func (r *Rules) mayReleaseEarlierLease(by *source.Reporter, c *binding.Change, e *record.Entry) bool {
	if c.Reason != binding.Released || !mayRepeatEarlierEnd(by, c, e.LastTransaction) || e.Source != by.Number {
		return false
	}
	reporter, owner := r.sources.RunningAgent(by.Number, by.Generation), e.OwnerClaim()
	return reporter != nil && !r.hasClaim(reporter, e) && r.sources.Claimant(&owner, e, reporter) != nil
}

// mayRepeatEarlierEnd reports whether c comes in a resync, and may end a transaction from before the time granted.
// Kea does not write the time of a release, so its agent dates it up to record.AgeSlack after the released transaction.
func mayRepeatEarlierEnd(by *source.Reporter, c *binding.Change, granted binding.Time) bool {
	return by.IsStillListing() && c.Binding.LastTransaction < granted+record.AgeSlack-record.HalfSecond
}

// hasLost reports whether the lease e is missing since a resync, and the reporter is an agent whose server has no version of it.
func (r *Rules) hasLost(by *source.Reporter, e *record.Entry) bool {
	reporter := r.sources.RunningAgent(by.Number, by.Generation)
	return reporter != nil && r.sources.At(e.Source).Lacks(e.Generation) && !r.hasCopy(reporter, e)
}

// endReported applies a source's report that a client no longer has a lease.
func (r *Rules) endReported(by *source.Reporter, c *binding.Change) outcome {
	a := record.AddressOf(c.Binding.Key())
	report := record.Entry{Kind: c.Binding.Kind, Octets: a.Octets, Bits: a.Bits, Source: by.Number, Generation: by.Generation}
	if len(c.ClientID) > 0 {
		l := binding.Lease4{ClientID: c.ClientID}
		r.options = l.AppendOptions(r.options[:0])
		report.Options = r.options
	}
	r.endDispute(c.Binding.DUID, &report) // first, because the next call marks the lease as dropped
	r.settleConflicts(&report)
	r.endDisplaced(by, c, &report)
	stored, found := r.table.FindAddress(&a)
	if !found || stored.Entry.Ended() {
		return ignored
	}
	switch r.judgeReportedEnd(by, c, &report, &stored) {
	case endIsForOtherLease:
		if r.isOverwrittenByEnd(by, &stored, c, &report) {
			r.noteOverwritten(&stored, c)
		}
		return ignored
	case endIsTooOld:
		r.noteLoser(&stored, &report, false)
		return ignored
	case endIsDeletion:
		report.LastTransaction = c.Binding.LastTransaction
		if r.withdrawClaim(by, stored.Key(), &stored.Entry, &report) {
			return ignored
		}
		r.storeReportedEnd(by, &stored, c)
	case endIsTransaction:
		r.storeReportedEnd(by, &stored, c)
	case endIsExpiry:
		r.storeInferredEnd(by, stored.Place, stored.DUID, &stored.Entry, c.Reason)
	}
	r.sources.KeepClaimsAsContests(stored.DUID, &stored.Entry, &report)
	r.movePrefixesWithAddress(stored.DUID, &stored.Entry)
	return changed
}

// endReassigned ends a lease that has lost its address to a reported one. conflict.go has decided that.
func (r *Rules) endReassigned(by *source.Reporter, stored *table.Stored) {
	r.storeInferredEnd(by, stored.Place, stored.DUID, &stored.Entry, binding.Reassigned)
}

// endMoved stores an end for the lease's former link or relays, so that those relays learn of the move. The caller stores the lease again.
func (r *Rules) endMoved(place uint64, duid []byte, old *record.Entry) {
	r.storeInferredEnd(nil, place, duid, old, binding.Moved)
}

// dueLease is the decision about a lease that is due: it has run out, or it is presumed and must be checked again.
type dueLease uint8

const (
	dueAwaitsPartner dueLease = iota // it is presumed, and its agent has not looked yet, or its server's clock may have ended it
	dueDeleted                       // it was presumed, and its agent has not found it
	dueOverdue                       // it has run out, and may have been renewed
	dueExpired
	dueSuperseded
)

// judgeDue decides whether a lease that is due ends or stays, and why. It changes nothing.
func (r *Rules) judgeDue(place uint64, duid []byte, e *record.Entry) dueLease {
	switch {
	case e.Reprieve() == record.Presumed && r.staysPresumed(e):
		return dueAwaitsPartner
	case e.Reprieve() == record.Presumed:
		return dueDeleted
	case !r.isOverdue(e):
		return dueExpired
	case r.isSuperseded(place, duid, e):
		return dueSuperseded
	}
	return dueOverdue
}

// endIfDue ends a lease that is due, or sets when it is checked again, as judgeDue and extendToClaim decide.
// It returns true if it has ended the lease.
func (r *Rules) endIfDue(key record.EntryKey) bool {
	old, found := r.table.Get(key)
	if !found || old.Ended() || r.extendToClaim(key, old) {
		return false
	}
	switch r.judgeDue(key.Place, key.DUID, &old) {
	case dueAwaitsPartner:
		r.keepPresumed(key, &old)
	case dueOverdue:
		r.keepOverdue(key, old)
	case dueDeleted:
		return r.endPresumed(key)
	case dueExpired:
		return r.endExpired(key)
	case dueSuperseded:
		return r.endSuperseded(key)
	}
	return false
}

// endExpired ends a lease that has run out and is not overdue. If another server has the same IPv4 lease with a later expiry, its claim becomes a
// contest.
func (r *Rules) endExpired(key record.EntryKey) bool {
	old, ended := r.endAt(nil, key, binding.Expired)
	if ended {
		r.sources.KeepClaimsAsContests(key.DUID, &old, nil)
	}
	return ended
}

// endSuperseded ends an IPv6 lease that has run out, instead of keeping it as overdue. A newer lease shows that it is no longer in use.
func (r *Rules) endSuperseded(key record.EntryKey) bool {
	_, ended := r.endAt(nil, key, binding.Expired)
	return ended
}

// endPresumed ends a lease that was deleted at one server, and only presumed to be at another.
func (r *Rules) endPresumed(key record.EntryKey) bool {
	_, ended := r.endAt(nil, key, binding.Deleted)
	return ended
}

// endSwept ends a lease that the sweep of its source has selected, unless it passes to another server that has it.
func (r *Rules) endSwept(src *source.Source, key record.EntryKey) {
	if !r.passOn(src, key) {
		r.endAt(nil, key, binding.Swept)
	}
}

// endReplaced ends a missing lease after its client has got another lease, or after a partner server has deleted it. The lease stays if another
// server still has it.
func (r *Rules) endReplaced(by *source.Reporter, key record.EntryKey) {
	if old, found := r.table.Get(key); found && !r.withdrawClaim(by, key, &old, &old) {
		r.endAt(by, key, binding.Expired)
	}
}

// endAt ends the lease with this key, if it is still active, and returns it.
func (r *Rules) endAt(by *source.Reporter, key record.EntryKey, reason binding.State) (old record.Entry, ended bool) {
	old, found := r.table.Get(key)
	if !found || old.Ended() {
		return old, false
	}
	r.storeInferredEnd(by, key.Place, key.DUID, &old, reason)
	r.movePrefixesWithAddress(key.DUID, &old)
	return old, true
}

// storeInferredEnd stores an end that the client did not cause by a message, such as an expiry. The entry passed as old must be a copy of the lease,
// and must not point into the table.
func (r *Rules) storeInferredEnd(by *source.Reporter, place uint64, duid []byte, old *record.Entry, reason binding.State) {
	end := *old
	end.State = reason
	end.Inferred = true
	if reason != binding.Moved { // later reports are never compared with the end of a move
		end.SetEnder(r.sources.At(old.Source).ServerOf(old.Generation))
	}
	if reason == binding.Reassigned && old.Replaced { // the owner has only inherited it
		end.SetEnder(source.UnknownServer)
	}
	r.storeEnd(by, place, duid, old, &end)
}

// storeReportedEnd stores the reported end c. It belongs to the reporter's source, even if another source owned the lease.
func (r *Rules) storeReportedEnd(by *source.Reporter, stored *table.Stored, c *binding.Change) {
	end := stored.Entry
	end.State, end.LastTransaction, end.Source = c.Reason, record.ClampTime(c.Binding.LastTransaction), by.Number
	end.LastTransaction = dateEnd(by, &stored.Entry, end.LastTransaction)
	end.Generation = by.Generation
	end.SetEnder(by.Session)
	r.storeEnd(by, stored.Place, stored.DUID, &stored.Entry, &end)
	if stored.Entry.Source != by.Number {
		r.noteDispute(stored.DUID, &stored.Entry, stored.DUID, &end)
	}
}

// storeEnd replaces an active lease by its end. The end is kept so that subscribers can read it, and a late report cannot bring the lease back.
func (r *Rules) storeEnd(by *source.Reporter, place uint64, duid []byte, old, end *record.Entry) {
	r.emitEnd(by, place, duid, old, end.State)
	end.Change = r.table.NextChange(place, r.Clock)
	end.EndReprieve()
	if !end.Moved() && old.Expiry() > r.Clock {
		end.Until = record.ClampTime(min(old.Expiry(), r.Clock+record.KeepEarlyEndFor))
	}
	end.KeptForRelays = !end.Moved() && len(end.Chain) > 0
	delete(r.deletions, old.Address())
	r.table.ReplaceByEnd(place, duid, old, end)
}
