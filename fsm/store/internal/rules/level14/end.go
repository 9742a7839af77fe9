package level14

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// reportedEnd says what happens to the active lease of an address when a server reports that a lease of this address has ended.
type reportedEnd uint8

const (
	endIsForOtherLease reportedEnd = iota // the report is about another lease, so the active lease stays
	endIsTooOld                           // the lease stays, but the reporting server loses its claim to the lease
	endIsDeletion                         // the lease ends, unless another server has it
	endIsExpiry                           // the lease ends, and the time of its last transaction stays unchanged
	endIsTransaction                      // the lease ends at the reported time
)

// judgeReportedEnd decides what happens to the stored active lease when a server reports the end c.
func (r *Rules) judgeReportedEnd(by *source.Reporter, c *binding.Change, report *record.Entry, stored *table.Stored) reportedEnd {
	b, old := &c.Binding, &stored.Entry
	namesClient, ownLease := len(b.DUID) > 0, old.Source == by.Number
	expiry := c.Reason == binding.Expired
	// A server becomes the owner of a lease when its partner deletes the lease (see withdrawClaim). The new owner may know only an older transaction, so
	// the time of its report is not compared.
	inherited := old.Replaced && ownLease && old.Generation == by.Generation
	winsByOrder := !expiry && (inherited || r.endWinsByOrder(by, old))
	newEnough := winsByOrder || r.reportWins(binding.News{Event: binding.End, Expiry: expiry}, by, old, record.ClampTime(b.LastTransaction), false)
	switch {
	case namesClient && (!r.isSameClient(by, stored, b.DUID, report) || b.IAID != old.IAID):
		return endIsForOtherLease
	case !namesClient && old.IPv4() && !ownLease:
		// A report that names no client may be about the reporting source's own lease, which has lost the address to the stored lease.
		return endIsForOtherLease
	case !namesClient && c.Reason == binding.Deleted && ownLease && r.hasLost(by, old):
		// The server does not have the stored lease. So it has deleted another lease, which came from a restored backup.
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

// mayReleaseEarlierLease reports whether the release c may be about an earlier lease, and not about the stored lease e. This happens if a resync repeats
// an old release, and the client has since got e from the partner of the reporting server.
func (r *Rules) mayReleaseEarlierLease(by *source.Reporter, c *binding.Change, e *record.Entry) bool {
	if c.Reason != binding.Released || !mayRepeatEarlierEnd(by, c, e.LastTransaction) || e.Source != by.Number {
		return false
	}
	reporter, owner := r.Sources.RunningAgent(by.Number, by.Generation), e.OwnerClaim()
	return reporter != nil && !r.hasClaim(reporter, e) && r.Sources.Claimant(&owner, e, reporter) != nil
}

// mayRepeatEarlierEnd reports whether the end c comes in a resync, and may be older than a lease. The parameter granted is the time of that lease's last
// transaction.
func mayRepeatEarlierEnd(by *source.Reporter, c *binding.Change, granted binding.Time) bool {
	return by.IsStillListing() && c.Binding.LastTransaction < granted+record.AgeSlack-record.HalfSecond
}

// hasLost reports whether the reporting agent's server has lost the lease e. This is true if a resync has found e missing, and the server has no version
// of e.
func (r *Rules) hasLost(by *source.Reporter, e *record.Entry) bool {
	reporter := r.Sources.RunningAgent(by.Number, by.Generation)
	return reporter != nil && r.Sources.At(e.Source).Lacks(e.Generation) && !r.hasCopy(reporter, e)
}

// EndReported applies a source's report that a client no longer has a lease.
func (r *Rules) EndReported(by *source.Reporter, c *binding.Change) rules.Outcome {
	a := record.AddressOf(c.Binding.Key())
	report := record.Entry{Kind: c.Binding.Kind, Octets: a.Octets, Bits: a.Bits, Source: by.Number, Generation: by.Generation}
	if len(c.ClientID) > 0 {
		l := binding.Lease4{ClientID: c.ClientID}
		r.options = l.AppendOptions(r.options[:0])
		report.Options = r.options
	}
	// Call endDispute before settleConflicts, because settleConflicts marks the disputed lease as dropped.
	r.endDispute(c.Binding.DUID, &report)
	r.settleConflicts(&report)
	r.endDisplaced(by, c, &report)
	stored, found := r.Table.FindAddress(&a)
	if !found || stored.Entry.Ended() {
		return rules.Ignored
	}
	switch r.judgeReportedEnd(by, c, &report, &stored) {
	case endIsForOtherLease:
		if r.isOverwrittenByEnd(by, &stored, c, &report) {
			r.noteOverwritten(&stored, c)
		}
		return rules.Ignored
	case endIsTooOld:
		r.noteLoser(&stored, &report, false)
		return rules.Ignored
	case endIsDeletion:
		report.LastTransaction = c.Binding.LastTransaction
		if r.withdrawClaim(by, stored.Key(), &stored.Entry, &report) {
			return rules.Ignored
		}
		r.storeReportedEnd(by, &stored, c)
	case endIsTransaction:
		r.storeReportedEnd(by, &stored, c)
	case endIsExpiry:
		r.StoreInferredEnd(by, stored.Place, stored.DUID, &stored.Entry, c.Reason)
	}
	r.Sources.KeepClaimsAsContests(stored.DUID, &stored.Entry, &report)
	r.MovePrefixesWithAddress(stored.DUID, &stored.Entry)
	return rules.Changed
}

// endReassigned ends the stored lease, because a newly reported lease has won its address. The rules in conflict.go choose the winner.
func (r *Rules) endReassigned(by *source.Reporter, stored *table.Stored) {
	r.StoreInferredEnd(by, stored.Place, stored.DUID, &stored.Entry, binding.Reassigned)
}

// endSwept ends a lease that the sweep of its source has selected. If another server also has the lease, that server may become the owner instead (see
// passOn).
func (r *Rules) endSwept(src *source.Source, key record.EntryKey) {
	if !r.passOn(src, key) {
		r.EndAt(nil, key, binding.Swept)
	}
}

// EndReplaced ends a missing lease after its client has got another lease, or after a partner server has deleted it. The lease stays if another
// server still has it.
func (r *Rules) EndReplaced(by *source.Reporter, key record.EntryKey) {
	if old, found := r.Table.Get(key); found && !r.withdrawClaim(by, key, &old, &old) {
		r.EndAt(by, key, binding.Expired)
	}
}

// storeReportedEnd stores the reported end c. The stored end belongs to the reporter's source, even if another source owned the lease.
func (r *Rules) storeReportedEnd(by *source.Reporter, stored *table.Stored, c *binding.Change) {
	end := stored.Entry
	end.State, end.LastTransaction, end.Source = c.Reason, record.ClampTime(c.Binding.LastTransaction), by.Number
	end.LastTransaction = dateEnd(by, &stored.Entry, end.LastTransaction)
	end.Generation = by.Generation
	end.SetEnder(by.Session)
	r.StoreEnd(by, stored.Place, stored.DUID, &stored.Entry, &end)
	if stored.Entry.Source != by.Number {
		r.noteDispute(stored.DUID, &stored.Entry, stored.DUID, &end)
	}
}

// SettleDue handles two special cases of a lease that is due. An IPv4 lease may be extended to the later expiry that another server has reported (see
// extendToClaim). A lease that a server is only presumed to have is kept or ended (see staysPresumed). In other cases isSettled is false.
func (r *Rules) SettleDue(key record.EntryKey, old *record.Entry) (isSettled, hasEnded bool) {
	switch {
	case r.extendToClaim(key, *old):
		return true, false
	case !r.isOnlyPresumed(old):
		return false, false
	case r.staysPresumed(old):
		r.keepPresumed(key, old)
		return true, false
	}
	_, hasEnded = r.EndAt(nil, key, binding.Deleted)
	return true, hasEnded
}

// IsDeleted reports whether the lease e must end as deleted: a server was only presumed to have e, and that server's agent has not found e.
func (r *Rules) IsDeleted(e *record.Entry) bool { return r.isOnlyPresumed(e) && !r.staysPresumed(e) }

// Expire ends a lease that has run out. If another server has the same IPv4 lease with a later expiry, that server's copy is kept as a contest.
func (r *Rules) Expire(key record.EntryKey) bool {
	old, ended := r.EndAt(nil, key, binding.Expired)
	if ended {
		r.Sources.KeepClaimsAsContests(key.DUID, &old, nil)
	}
	return ended
}

// MarkReplaced marks a lease as replaced. A marked lease ends if the running resync does not list it.
func (r *Rules) MarkReplaced(key record.EntryKey) { r.Table.MarkReplaced(key) }

// replaceMissing calls Rules.ReplaceMissing for a client that has got the new lease e. It also removes the client's contest, if another client has taken
// the client's former IPv4 address. That former lease is missing too, but it is stored only as a contest.
func (r *Rules) replaceMissing(by *source.Reporter, home binding.LinkID, duid []byte, e *record.Entry) {
	if e.IPv4() && !by.IsStillListing() {
		r.Sources.SettleMovedOn(duid, e, home)
	}
	r.Rules.ReplaceMissing(by, home, duid, e)
}
