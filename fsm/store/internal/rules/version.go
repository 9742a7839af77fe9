package rules

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// This file decides between the reports of one source. A version of a lease is its client, transaction, lifetimes and relay data. A server holds
// the stored version if that is its newest report. When all servers have reported the same version, that is stored, whatever their clocks
// showed, unless they may have gone back to older data.
//
// A server with a claim is a holder if the claim has exactly the owner's expiry. The owner is one, unless it has inherited a version that it
// never reported: then it keeps its own claim beside the lease. So a lease needs no more memory.

// versionWins reports whether the lease e of the client duid replaces the stored entry, which the same source has reported. Pass sameClient as true
// if both are of one client and identity association.
//
// The true lease is the one that the customer holds. The stamp is the granting server's time, and the age is that of the reporter's clock, so they
// contradict each other only if a clock was wrong. The first row that applies decides:
//
//	the report                                       the stored lease            wins
//	is newer by stamp and age, or repeats it         any                         the report
//	any                                              has ended                   see followsEnd
//	still runs, and is no earlier client's           has no holder, has run out  the report
//	is an earlier client's, and has run out          is of other data, and runs  the stored lease
//	may be old data, and was seen to end             any                         the stored lease, unless its client may have moved back
//	is older by stamp and age                        any                         the stored lease, if mayComeFromRestore
//	continues the data that had the stored lease     has no other holder         the report: the server's own order counts
//	the same, with a newer stamp                     any                         the report
//	the same, as a change with a true stamp          is dated ahead, has no age  the report
//	has just happened                                has no other holder         the report, whatever the clocks say
//	may be as young, with an older but true stamp    has no other holder         the report: a clock that was ahead has been corrected
//	is older by stamp, and by age or has none        any                         the stored lease
//	is newer, with only an age or only a past stamp  any                         the report
//	any                                              has no other holder         the report
//	any                                              has another holder          see winsAgainstHolder
func (r *Rules) versionWins(by *source.Reporter, duid []byte, old, e *record.Entry, sameClient bool) bool {
	if at, isKnown := r.findEarlierTime(duid, e, old, sameClient); isKnown {
		dated := *e
		dated.LastTransaction = at
		e = &dated
	}
	order := compareVersions(e, old)
	isRewrite := r.isWrittenAgain(by, e)
	isRepeated := by.IsStillListing() || isRewrite
	hasPastStamp := !isRepeated || int32(e.Stamp-uint32(r.Clock/1000)) < record.AgeSlack/1000 // a stamp in the future always looks new
	hasAge := (!r.lacksAge(by, e) || hasTrueStamp(e)) && !isRewrite
	switch {
	case order.isNewer() && hasPastStamp && hasAge, sameClient && isSameVersion(old, e), by.Overrides(old):
		return true
	case old.Ended():
		return followsEnd(by, old, e, sameClient) && (sameClient || !r.precedesDeletedLease(by, duid, old, e))
	}
	other, holds := r.findHolders(old, e)
	isHeld := other.Source != 0
	continuesData := hadInSameData(by, old) || old.IsInherited()
	began := e.LastTransaction
	if !hasAge && hasPastStamp {
		began = binding.Time(e.Stamp) * 1000
	} else if !hasAge { // it lies in the future, so no end can look newer
		began = 0
	}
	endStamp, _, hasEnded := r.findEndOf(duid, e, old, sameClient, began)
	isEndedVersion := e.Stamp == endStamp || e.Stamp+1 == endStamp // dhcpd's partner may date its copy a second earlier
	isNoNews := isRepeated || order.isEarlier() || isEndedVersion
	mayBeOldCopy := by.HasPartner() && order.byStamp != 0 && order.isEarlier() // within a second or so, only the server's order tells
	mayBeOldData := isNoNews && (!continuesData || mayBeOldCopy || isRewrite)
	mayBeAsYoung := !order.isEarlier() || (!isRepeated && wasListedWithoutAge(by, old))
	followsUndated := !isRepeated && hasTrueStamp(e) && r.hasFutureStamp(old) && old.LastTransaction == record.ChangeTime(old.Change)
	mayHaveMovedBack := sameClient && hasAge && !isEndedVersion && isUnseenAndLater(by, old, e)
	isEarlierClient := !sameClient && hasEnded && order.isOlder()
	switch {
	case !isHeld && old.Expiry() <= r.Clock && e.Expiry() > r.Clock && !isEarlierClient:
		return true
	case !sameClient && !continuesData && order.isEarlier() && e.Expiry() <= r.Clock && old.Expiry() > r.Clock:
		return false
	case mayBeOldData && hasEnded && !mayHaveMovedBack:
		return false
	case mayBeOldCopy && order.isOlder() && mayComeFromRestore(by, old, e, sameClient):
		return false
	case continuesData && (!isHeld || (holds && (order.byStamp > 0 || followsUndated))):
		return true
	case !isHeld && r.hasJustHappened(by, old, e, sameClient):
		return true
	case !isHeld && mayBeAsYoung && hasTrueStamp(e) && order.lagsByStamp(record.ExpiryRounding):
		return true
	case order.isOlder(), order.byStamp < 0 && !hasAge:
		return false
	case !isHeld, order.isNewer() && (hasAge || hasPastStamp):
		return true
	}
	return r.winsAgainstHolder(by, old, e, other, holds, sameClient)
}

// largestPairSkew is how far the clocks of two servers may differ while they exchange leases, in milliseconds.
const largestPairSkew = 60_000

// hasJustHappened reports whether the agent has seen the transaction e happen. In a pair, a change may also be an old lease that the server has
// fetched from its partner. That is no newer than what the servers have reported of the client, unless an agent is behind.
func (r *Rules) hasJustHappened(by *source.Reporter, old, e *record.Entry, sameClient bool) bool {
	switch {
	case by.IsStillListing():
		return false
	case !by.HasPartner():
		return true
	case !sameClient: // the agent may have held it back while it was cut off
		return !compareVersions(e, old).isOlder()
	case compareVersions(e, old).isOlder() && by.MayLackReportsBefore(old.LastTransaction):
		return false
	}
	var latest, own binding.Time
	for x := range old.OtherClaims.All {
		if x.Source != e.Source || r.sources.HasDropped(&x, old) {
			continue
		}
		if latest = max(latest, x.Expiry()); !r.sources.IsOtherServer(&x, e) {
			own = x.Expiry()
		}
	}
	if latest > own+record.ExpiryRounding { // the partner's agent has read it by another clock
		latest += largestPairSkew
	}
	return latest != 0 && e.Expiry() > latest+record.ExpiryRounding
}

// mayComeFromRestore reports whether a restored partner may have written the older lease e over the stored one, as dhcpd does. Its copies have
// no option 82.
func mayComeFromRestore(by *source.Reporter, old, e *record.Entry, sameClient bool) bool {
	mayBeCopy := by.HasReloadedPartner()
	if sameClient { // the copy may come before the partner's resync
		mayBeCopy = e.IPv4() && e.HasOlderOption82()
	}
	wasDatedAhead := compareVersions(e, old).lagsByStamp(largestPairSkew) // then each lease looks older than the stored one
	followsDeletion := old.Replaced && !by.IsStillListing()
	return mayBeCopy && !wasDatedAhead && !followsDeletion
}

// lacksAge reports whether a listed lease is probably in the future of its agent's clock, as after a boot with a dead battery. Its age is then
// negative, and is stored as 0. A lease that really is so new gets its age in the next resync.
func (r *Rules) lacksAge(by *source.Reporter, e *record.Entry) bool {
	return by.IsStillListing() && e.LastTransaction >= r.Clock
}

// wasListedWithoutAge is lacksAge for a stored lease. Its transaction then has exactly the time at which it was stored.
func wasListedWithoutAge(by *source.Reporter, old *record.Entry) bool {
	return old.LastTransaction == record.ChangeTime(old.Change) && old.LastTransaction <= by.LastResync
}

// hasTrueStamp reports whether the stamp and the age of a lease give the same time by the cluster's clock.
func hasTrueStamp(e *record.Entry) bool {
	return isNear(binding.Time(e.Stamp)*1000, e.LastTransaction, record.AgeSlack)
}

// isReadBehind reports whether the age of a lease comes from a clock that is behind.
func isReadBehind(e *record.Entry) bool {
	return e.LastTransaction >= binding.Time(e.Stamp)*1000+record.AgeSlack
}

// isUnseenAndLater reports whether a clock that is behind dates the listed lease e after the stored one, in a time that an agent has missed.
func isUnseenAndLater(by *source.Reporter, old, e *record.Entry) bool {
	isLater := compareVersions(e, old).byAge > record.ExpiryRounding
	return by.IsStillListing() && isReadBehind(e) && isLater && by.MayLackReportsBefore(e.LastTransaction)
}

// isWrittenAgain reports whether a change lies in the future of its own server, further than the partner's clock explains. A wrong clock has
// dated it earlier, and the server writes it again when the pair exchanges leases.
func (r *Rules) isWrittenAgain(by *source.Reporter, e *record.Entry) bool {
	return e.LastTransaction >= r.Clock && r.hasFutureStamp(e) && by.HasPartner()
}

// hasFutureStamp reports whether a lease is dated further in the future than the clocks of a pair may differ.
func (r *Rules) hasFutureStamp(e *record.Entry) bool {
	return int32(e.Stamp-uint32(r.Clock/1000)) > largestPairSkew/1000
}

// hadInSameData reports whether the reporter has held the stored version, and has lost no data since.
func hadInSameData(by *source.Reporter, old *record.Entry) bool {
	owner, held := old.OwnerClaim(), *old
	for x := range old.Claims {
		held.Generation = x.Generation
		if x.Source == old.Source && x.Expiry() == owner.Expiry() && !by.IsOfOtherServer(&held) {
			return true
		}
	}
	return false
}

// versionOrder says whether a report is newer (above 0) or older (below 0) than the stored entry.
type versionOrder struct {
	byStamp int32        // in seconds
	byAge   binding.Time // the difference of their times of last transaction
}

func compareVersions(e, old *record.Entry) versionOrder {
	return versionOrder{int32(e.Stamp - old.Stamp), e.LastTransaction - old.LastTransaction}
}

func (o versionOrder) isEarlier() bool { return o.byAge < -record.ExpiryRounding }
func (o versionOrder) isNewer() bool   { return o.byStamp > 0 && !o.isEarlier() }
func (o versionOrder) isOlder() bool   { return o.byStamp < 0 && o.byAge <= 0 }

// lagsByStamp reports whether the report's stamp is older than its age explains, by more than slack.
func (o versionOrder) lagsByStamp(slack binding.Time) bool {
	return binding.Time(o.byStamp)*1000 < o.byAge-slack
}

// winsAgainstHolder decides while two servers disagree. holds says whether the reporter has held the stored version, too.
//
//	the report                        wins
//	has the same stamp                if its server had the stored version before it, or if it lasts longer
//	is later, at the same port        always: it only makes the lease last longer
//	is later, with its own option 82  if only the stored stamp is in the future: dhcpd's partner would confirm it without the port
//	is later, with a true stamp       if its server had the stored version, which a clock has dated ahead
//	is any other later lease          if the stored lease has run out
//	has a newer stamp, which is true  if a server has deleted the stored lease, or it was listed without an age: it only looks new
//	is earlier, with a newer stamp    if a server has deleted the stored lease: cluster time may have missed an outage of all nodes
//	the same, with a past stamp       if the stored stamp is true, and the report is news: its server may have booted with its clock ahead
//	is earlier, at another server     as if it were listed: its agent may have held it back
//	is any other change               always: it has just happened, and a clock is wrong
//	is only listed                    if the holder is only a second agent of the same database
func (r *Rules) winsAgainstHolder(by *source.Reporter, old, e *record.Entry, holder record.Claim, holds, sameClient bool) bool {
	order := compareVersions(e, old)
	isLater := order.byAge > record.AgeSlack
	switch {
	case e.Stamp == old.Stamp:
		return holds || (sameClient && e.Valid > old.Valid)
	case isLater && sameClient && isAtSamePort(old, e):
		return true
	case r.Level.KeepsNewer && isLater && hasTrueStamp(e) && r.hasFutureStamp(old) && hasOwnOption82(e):
		return true
	case r.Level.KeepsNewer && holds && order.byAge > record.ExpiryRounding && hasTrueStamp(e) && wasStoredBeforeStamp(old):
		return true
	case r.Level.KeepsNewer && isLater && old.Expiry() <= r.Clock && !r.lacksAge(by, e):
		return true
	case r.Level.KeepsNewer && order.byStamp > 0 && hasTrueStamp(e) && (old.Replaced || wasListedWithoutAge(by, old)):
		return true
	case r.Level.KeepsNewer && order.isEarlier() && order.byStamp > 0 && old.Replaced:
		return true
	case r.Level.KeepsNewer && order.isEarlier() && order.byStamp > 0 && hasTrueStamp(old) && r.isUnknownPast(old, e) && (holds || exceedsPairSkew(e)):
		return true
	case r.Level.KeepsNewer && !holds && order.isEarlier():
	case !by.IsStillListing():
		return true
	}
	return r.sources.RunningAgent(holder.Source, holder.Generation).ReadsDataOf(r.sources.RunningAgent(e.Source, e.Generation))
}

// wasStoredBeforeStamp reports whether the stamp of a lease was still in the future when the cluster stored it.
func wasStoredBeforeStamp(old *record.Entry) bool {
	return binding.Time(old.Stamp)*1000 > record.ChangeTime(old.Change)+record.AgeSlack
}

// exceedsPairSkew reports whether a lease was read by a clock that is too far ahead for a working pair. A smaller error may have lasted for
// long. Then the stamp is wrong, and the age is right.
func exceedsPairSkew(e *record.Entry) bool {
	return binding.Time(e.Stamp)*1000 > e.LastTransaction+largestPairSkew
}

// isUnknownPast reports whether the report e has a stamp in the past, and no server has claimed the stored lease with its expiry.
func (r *Rules) isUnknownPast(old, e *record.Entry) bool {
	for x := range old.Claims {
		if isNear(x.Expiry(), e.Expiry(), record.AgeSlack) {
			return false
		}
	}
	return int32(e.Stamp-uint32(r.Clock/1000)) <= 0
}

// findEarlierTime returns the stored time of the reported transaction e, if its lease was seen to end. A clock that is behind makes that
// lease look younger than its successor old.
func (r *Rules) findEarlierTime(duid []byte, e, old *record.Entry, sameClient bool) (at binding.Time, found bool) {
	if old.Ended() || !isReadBehind(e) {
		return 0, false
	}
	stamp, at, found := r.findEndOf(duid, e, old, sameClient, e.LastTransaction)
	return at, found && stamp == e.Stamp && at < e.LastTransaction
}

// findEndOf returns the stamp and time of the stored end of the reported lease e, or of a renewal of it. old is the newest entry of its address.
// began is the best guess at the time of e's transaction.
func (r *Rules) findEndOf(duid []byte, e, old *record.Entry, sameClient bool, began binding.Time) (stamp uint32, at binding.Time, found bool) {
	if sameClient && bytes.Equal(e.Chain, old.Chain) { // the client is there, or has returned
		return 0, 0, false
	}
	address, records := e.Address(), 0
	r.table.EachRecord(duid, e.Kind, func(_ uint64, rec record.Record) bool {
		for end := range rec.All {
			isEnd := end.State() != binding.Active && end.Holds(&address)
			isNoOlder := int32(end.Stamp()-e.Stamp) >= 0 || end.LastTransaction() >= began
			if isEnd && isNoOlder && bytes.Equal(rec.Chain(end), e.Chain) {
				stamp, at, found = end.Stamp(), end.LastTransaction(), true
			}
		}
		records++
		return !found && records < lookupCost // a client may have thousands of leases
	})
	return stamp, at, found
}

// isAtFormerPort reports whether e is a late copy of a lease whose client has moved since, before the stored end. Such a copy must not outlive a
// deletion, as other copies do.
func (r *Rules) isAtFormerPort(duid []byte, end, e *record.Entry) bool {
	if !r.Level.KeepsNewer || !end.Ended() || end.Source != e.Source || !sameIA(end, e) || !compareVersions(e, end).isOlder() {
		return false
	}
	_, _, hasMoved := r.findEndOf(duid, e, end, true, e.LastTransaction)
	return hasMoved
}

// precedesDeletedLease reports whether the IPv4 lease e was seen to end before another client's, which an unheard partner may still have.
func (r *Rules) precedesDeletedLease(by *source.Reporter, duid []byte, end, e *record.Entry) bool {
	mayBeInUse := end.IPv4() && end.State == binding.Deleted && by.HasPartner() && by.MayLackReportsBefore(end.LastTransaction)
	if !mayBeInUse || compareVersions(e, end).byStamp >= 0 {
		return false
	}
	stamp, _, hasEnded := r.findEndOf(duid, e, end, false, e.LastTransaction)
	return hasEnded && stamp == e.Stamp
}

// followsEnd reports whether the lease e replaces the stored end of its address. A server may undo its own end. That may be a restore,
// but a client that returns within a second, or by a clock that is behind, looks the same.
func followsEnd(by *source.Reporter, end, e *record.Entry, sameClient bool) bool {
	order := compareVersions(e, end)
	switch {
	case order.byStamp > 0:
		return true
	case !sameClient && order.byAge > 0: // a clock that is behind may have dated it, and a stale lease costs less than a lost route
		return true
	case order.byStamp == 0 && !order.isEarlier() && !end.Inferred && by.IsEndOfOwnAgent(end): // it has ended within its first second
		return true
	}
	return leaseFollowsEnd(by, end, e, sameClient)
}

// leaseFollowsEnd reports whether the lease e, whose stamp is no newer than that of the ended lease, replaces the stored end.
func leaseFollowsEnd(by *source.Reporter, end, e *record.Entry, sameClient bool) bool {
	switch {
	case !by.IsOfOtherServer(end) || end.State == binding.Swept || by.HasPartner() && (end.Inferred || by.IsEndOfOwnAgent(end)):
		return true
	case e.Stamp == end.Stamp: // of the same client, it is the ended lease. No server has reported an inferred deletion of that
		return !sameClient || end.Inferred && end.State == binding.Deleted
	case by.IsEndOfOtherAgent(end):
		return e.LastTransaction > end.LastTransaction && !by.IsStillListing()
	}
	return e.LastTransaction > end.LastTransaction || !sameClient // this may be the server of the end, which now has another lease
}

// isSameVersion reports whether e, a report of the same client, has the version of the stored entry, and that is active.
func isSameVersion(old, e *record.Entry) bool {
	return !old.Ended() && old.Stamp == e.Stamp && sameGrant(old, e) && isAtSamePort(old, e)
}

// isAtSamePort reports whether the relay data of the report e agree with those of the stored lease.
func isAtSamePort(old, e *record.Entry) bool {
	if !bytes.Equal(old.Chain, e.Chain) {
		return false
	}
	if !e.IPv4() || old.HasOlderOption82() || bytes.Equal(old.Options, e.Options) {
		return true
	}
	stored := record.Lease4(nil, old.Options).RelayAgentInfo // dhcpd's partner gets none
	return len(stored) == 0 || bytes.Equal(stored, record.Lease4(nil, e.Options).RelayAgentInfo)
}

// sameGrant is sameLifetimes for the lifetimes that the server has granted: in DHCPv4, Entry.Preferred has another use.
func sameGrant(x, y *record.Entry) bool {
	return x.Valid == y.Valid && (x.IPv4() || x.Preferred == y.Preferred)
}

// findHolders returns the claim of a holder of the stored version other than the server that has sent the report, or the zero Claim. holds says
// whether that server is a holder itself.
func (r *Rules) findHolders(old, report *record.Entry) (other record.Claim, holds bool) {
	owner, reporter := old.OwnerClaim(), r.sources.RunningAgent(report.Source, report.Generation)
	for x := range old.Claims {
		if x.Source != old.Source || x.Expiry() != owner.Expiry() || x.Generation == old.Generation && old.IsInherited() {
			continue
		}
		switch a := r.sources.RunningAgent(x.Source, x.Generation); {
		case a == nil:
		case a == reporter:
			holds = true
		case other.Source == 0 && !a.InMaintenance() && !r.sources.HasDropped(&x, old):
			other = x
		}
	}
	return other, holds
}

// noteInherited is called when the lease e has passed to the server with the claim heir. That server may have another version, or none.
func (r *Rules) noteInherited(e *record.Entry, heir record.Claim, isPresumed bool) {
	if own := e.OwnerClaim(); r.Level.HeldVersions && (isPresumed || heir.Expiry() != own.Expiry()) {
		heir.SetHolds(&own, false)
		e.OtherClaims.Add(heir, e.Source)
	}
}

// markHolders returns the claims, with the expiries that say whose servers hold the version of the lease owner. The result is valid until the next
// call.
func (r *Rules) markHolders(claims record.Claim, owner *record.Entry, holds func(record.Claim) bool) record.Claim {
	if !r.Level.HeldVersions {
		return claims
	}
	own, marked := owner.OwnerClaim(), record.Claim{Further: r.marked[:0]}
	for x := range claims.All {
		if x.Source == owner.Source {
			x.SetHolds(&own, holds(x))
		}
		marked.Add(x, owner.Source)
	}
	return marked
}

// claimsAfterWin returns the other claims of the report e, which replaces or repeats the stored lease of the same client.
func (r *Rules) claimsAfterWin(e, old *record.Entry) record.Claim {
	held, isCopy := old.OwnerClaim(), old.Source == e.Source && isSameVersion(old, e)
	claims := r.mergeClaims(e, old, old.OtherClaims)
	if r.isOnlyPresumed(old) {
		claims = r.claimsExcept(&old.OtherClaims, e, old)
	}
	return r.markHolders(claims, e, func(x record.Claim) bool {
		return isCopy && x.Expiry() == held.Expiry() && (x.Generation != old.Generation || !old.IsInherited())
	})
}

// claimsAfterLoss returns the other claims of the stored lease, after an older report e of the same lease has lost against it.
func (r *Rules) claimsAfterLoss(stored, e *record.Entry) record.Claim {
	held := stored.OwnerClaim()
	return r.markHolders(r.mergeClaims(stored, e, stored.OtherClaims), stored, func(x record.Claim) bool {
		return x.Expiry() == held.Expiry() && (x.Source != e.Source || x.Generation != e.Generation)
	})
}

// passToOtherHolder makes another holder the owner of the stored lease, if the losing report is the owner's own.
func (r *Rules) passToOtherHolder(key record.EntryKey, stored, loser *record.Entry) {
	owner := r.sources.RunningAgent(stored.Source, stored.Generation)
	if owner == nil || owner != r.sources.RunningAgent(loser.Source, loser.Generation) {
		return
	}
	if heir, _ := r.findHolders(stored, loser); heir.Source != 0 {
		stored.Generation, stored.Replaced = heir.Generation, false
		stored.OtherClaims = r.claimsExcept(&stored.OtherClaims, stored, loser).Clone()
		r.table.Edit(key, func(e *record.Entry) {
			e.Generation, e.Replaced, e.OtherClaims = stored.Generation, false, stored.OtherClaims
		})
	}
}

// disown is called when the owner of the stored lease has overwritten it with old data. Its next resync lacks the lease, and must not end it.
func (r *Rules) disown(by *source.Reporter, stored *table.Stored) {
	old := &stored.Entry
	if !r.Level.KeepsNewer || old.Source != by.Number || by.IsOfOtherServer(old) || old.IsInherited() {
		return
	}
	if heir, _ := r.findHolders(old, old); heir.Source == 0 { // otherwise noteLoser passes the lease on
		old.Generation = by.SharedGenerationAfter(old.Generation)
		r.table.Edit(stored.Key(), func(e *record.Entry) { e.Generation = old.Generation })
	}
}

// keepLaterExpiry gives the report e, which has won, the time of the stored lease, unless e is clearly later. Of two copies the later expiry
// counts, because either agent's clock may be ahead. And after a cut line, Kea stores a late update from its partner over a newer lease, which
// the client still uses.
func (r *Rules) keepLaterExpiry(by *source.Reporter, old, e *record.Entry) {
	order := compareVersions(e, old)
	isOlder, isEarlier := order.byAge < 0, order.isEarlier()
	switch {
	case old.Source != e.Source || !by.IsOfPair():
	case r.Level.KeepsNewer && e.IPv4() && order.byStamp > 0 && hasTrueStamp(e) && isReadBehind(old) && wasListedWithoutAge(by, old):
		// Only e has a real time. The time of an IPv6 lease must not go back, because a router would ignore the change.
		extendToExpiry(e, old)
	case !sameGrant(old, e): // as with dhcpd's copy of its partner's lease, which is a second longer
		if isOlder && e.Expiry() < old.Expiry() {
			e.LastTransaction += min(old.LastTransaction-e.LastTransaction, old.Expiry()-e.Expiry())
		}
		if r.Level.KeepsNewer && isEarlier && e.Expiry() < old.Expiry() {
			e.Valid = old.Valid
		}
		mayBeOlder := r.lacksAge(by, e) || (order.byStamp < 0 && order.byAge > record.ExpiryRounding)
		if r.Level.KeepsNewer && mayBeOlder {
			extendToExpiry(e, old)
		}
	case r.Level.KeepsNewer && e.Stamp == old.Stamp && (r.lacksAge(by, e) || r.isWrittenAgain(by, e)): // an old lease would look newer than its successor
		e.LastTransaction = old.LastTransaction
	case isOlder || e.Stamp == old.Stamp && e.LastTransaction < old.LastTransaction+record.ExpiryRounding:
		e.LastTransaction = old.LastTransaction
	}
}

// extendToExpiry makes the lease e last at least as long as the stored one, unless that is infinite.
func extendToExpiry(e, old *record.Entry) {
	if e.Expiry() < old.Expiry() && old.Valid != binding.Infinity {
		e.Valid = uint32((old.Expiry() - e.LastTransaction + 999) / 1000)
	}
}

// endWinsByOrder reports whether a server's end needs no comparison of times. That is so if it has reported the stored version before, or an
// older one while no server has the stored one: Kea dates a deletion like the version that it had.
func (r *Rules) endWinsByOrder(by *source.Reporter, old *record.Entry) bool {
	mayBeRepeated := by.IsStillListing() && !(r.Level.KeepsNewer && hasListedOlderVersion(by, old)) // a resync repeats old ends
	if !r.Level.HeldVersions || old.Source != by.Number || mayBeRepeated {
		return false
	}
	other, holds := r.findHolders(old, &record.Entry{Source: by.Number, Generation: by.Generation})
	if holds || other.Source != 0 || !r.Level.KeepsNewer {
		return holds
	}
	reporter := r.sources.RunningAgent(by.Number, by.Generation)
	return reporter != nil && r.hasClaim(reporter, old)
}

// hasListedOlderVersion reports whether the reporter's running resync has had an older version of the stored lease. An end after that is news.
func hasListedOlderVersion(by *source.Reporter, old *record.Entry) bool {
	if by.Resync == nil || old.Generation == by.Generation { // an heir may have a claim without a report
		return false
	}
	for x := range old.OtherClaims.All {
		if x.Source == by.Number && x.Generation == by.Generation {
			return x.Expiry() < old.Expiry()-record.ExpiryRounding
		}
	}
	return false
}
