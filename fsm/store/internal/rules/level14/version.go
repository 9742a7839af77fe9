package level14

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/internal/proof"
)

// This file decides between the reports of one source. A version of a lease is its client, transaction, lifetimes and relay data. A server holds
// the stored version if that is its newest report. When all servers have reported the same version, that is stored, whatever their clocks
// showed, unless they may have gone back to older data.

// versionWins reports whether the lease e of the client duid replaces the stored entry, which the same source has reported. Pass sameClient as true
// if both are of one client and identity association.
//
// The true lease is the one that the customer holds. The stamp is the granting server's time, and the age is that of the reporter's clock, so they
// contradict each other only if a clock was wrong. The first row that applies decides:
//
//	the report                                       the stored lease            wins
//	was given back, and is at most a minute newer    has another holder          the stored lease: see isGivenBackCopy
//	is newer by stamp and age, or repeats it         any                         the report
//	has lost in a split, and comes from the partner  has no other holder         the report: both servers have it now
//	has lost in a split, and still runs              has ended at the partner    the report, in DHCPv6: see outlivesWinner
//	any                                              has ended                   see followsEnd
//	still runs, and is no earlier client's           has no holder, has run out  the report
//	is an earlier client's, and has run out          is of other data, and runs  the stored lease
//	the same, also by its stamp                      is inherited                the stored lease: the heir's agent is catching up
//	is another client's, after a deletion there      is only presumed            the report: no server is known to have the stored lease
//	the same, as a change that was not seen to end   is at most a minute newer   the report: the server's own order counts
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
	case !sameClient && r.isGivenBackCopy(duid, old, e) && r.isHeldOnlyByPartner(old, e):
		return false
	case order.isNewer() && hasPastStamp && hasAge, sameClient && isSameVersion(old, e), by.Overrides(old):
		return true
	case !sameClient && r.isFetchedLoser(by, duid, old, e):
		return true
	case old.Ended() && !sameClient && r.outlivesWinner(by, duid, old, e):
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
	} else if !hasAge && !r.mayFollowBySameClock(old, e) { // it lies in the future, so no end can look newer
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
	mayBeNewGrant := !isRepeated && !hasEnded && order.byAge > -largestPairSkew
	switch {
	case !isHeld && old.Expiry() <= r.Clock && e.Expiry() > r.Clock && !isEarlierClient:
		return true
	case !sameClient && !continuesData && order.isEarlier() && e.Expiry() <= r.Clock && old.Expiry() > r.Clock:
		return false
	case !sameClient && old.IsInherited() && order.isOlder() && e.Expiry() <= r.Clock:
		return false
	case !sameClient && r.followsOwnDeletion(old, e) && (r.isOnlyPresumed(old) || mayBeNewGrant):
		return true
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
		if x.Source != e.Source || r.Sources.HasDropped(&x, old) {
			continue
		}
		if latest = max(latest, x.Expiry()); !r.Sources.IsOtherServer(&x, e) {
			own = x.Expiry()
		}
	}
	if own == 0 && hasTrueStamp(old) && e.LastTransaction < old.LastTransaction-largestPairSkew { // its first copy, and no working pair is so late
		return false
	}
	if latest > own+record.ExpiryRounding { // the partner's agent has read it by another clock
		latest += largestPairSkew
	}
	return latest != 0 && e.Expiry() > latest+record.ExpiryRounding
}

// mayComeFromRestore reports whether a restored partner may have written the older lease e over the stored one, as dhcpd does. Its copies have
// no option 82. Kea's copies have the former port, and are the version that the partner has reported.
func mayComeFromRestore(by *source.Reporter, old, e *record.Entry, sameClient bool) bool {
	mayBeCopy := by.HasReloadedPartner()
	if sameClient { // the copy may come before the partner's resync
		mayBeCopy = e.IPv4() && (e.HasOlderOption82() || (!isAtSamePort(old, e) && mayBeClaimed(old, e)))
	}
	wasDatedAhead := compareVersions(e, old).lagsByStamp(largestPairSkew) // then each lease looks older than the stored one
	followsDeletion := old.Replaced && !by.IsStillListing()
	return mayBeCopy && !wasDatedAhead && !followsDeletion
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
//	is later, and has its own port    if only the stored stamp is in the future. A copy by dhcpd's partner has no port
//	is newer by stamp and age         if one clock that is a little ahead has dated both
//	is later, with a true stamp       if its server had the stored version, which a clock has dated ahead
//	is any other later lease          if the stored lease has run out, or isAbandoned
//	has a newer stamp, which is true  if a server has deleted the stored lease, or followsLeaseWithoutAge
//	is earlier, with a newer stamp    if a server has deleted the stored lease: cluster time may have missed an outage of all nodes
//	the same, and is news             if the stored stamp is true, and trustsStamp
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
	case isLater && hasTrueStamp(e) && r.hasFutureStamp(old) && (!e.IPv4() || hasOwnOption82(e)):
		return true
	case order.isNewer() && r.followsBySameClock(old, e):
		return true
	case holds && order.byAge > record.ExpiryRounding && hasTrueStamp(e) && wasStoredBeforeStamp(old):
		return true
	case isLater && (old.Expiry() <= r.Clock || r.isAbandoned(old, holder)) && !r.lacksAge(by, e):
		return true
	case order.byStamp > 0 && hasTrueStamp(e) && old.Replaced, followsLeaseWithoutAge(by, old, e):
		return true
	case order.isEarlier() && order.byStamp > 0 && old.Replaced:
		return true
	case order.isEarlier() && order.byStamp > 0 && hasTrueStamp(old) && isUnclaimed(old, e) && r.trustsStamp(e, holds):
		return true
	case !holds && order.isEarlier():
	case !by.IsStillListing():
		return true
	}
	return r.Sources.RunningAgent(holder.Source, holder.Generation).ReadsDataOf(r.Sources.RunningAgent(e.Source, e.Generation))
}

// isAbandoned reports whether the agent of a holder has seen that the client has not even rebound the IPv6 lease old.
func (r *Rules) isAbandoned(old *record.Entry, holder record.Claim) bool {
	return !old.IPv4() && r.Sources.RunningAgent(holder.Source, holder.Generation).Complete > proof.ReboundBy(old.LastTransaction, old.Valid)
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
