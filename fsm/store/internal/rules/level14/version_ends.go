package level14

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
)

// This file orders the versions of a lease against its ends, within one source.

// findEarlierTime returns the stored time of the reported transaction e, if its lease was seen to end. A wrong clock makes that lease look
// younger than its successor old: one that reads it is behind, or the one that has dated it was ahead.
func (r *Rules) findEarlierTime(duid []byte, e, old *record.Entry, sameClient bool) (at binding.Time, found bool) {
	var margin binding.Time
	switch {
	case !old.Ended() && isReadBehind(e):
	case old.Ended() && !sameClient && !isReadBehind(e):
		margin = record.AgeSlack // the stamp was ahead by more than right clocks explain
	default:
		return 0, false
	}
	stamp, at, found := r.findEndOf(duid, e, old, sameClient, e.LastTransaction)
	return at, found && stamp == e.Stamp && at+margin < e.LastTransaction
}

// dateEnd returns the time to store for the end of the lease old, which is reported with the time at. A clock that was ahead has dated the end like
// the lease. If a resync lists it after that clock was corrected, it looks newer than the lease of the next client.
func dateEnd(by *source.Reporter, old *record.Entry, at binding.Time) binding.Time {
	stamp := binding.Time(old.Stamp) * 1000
	if by.IsStillListing() && old.Source == by.Number && wasStoredBeforeStamp(old) && at > stamp-record.AgeSlack {
		at -= stamp - old.LastTransaction
	}
	return max(at, old.LastTransaction) // a router takes an end that is older than its lease for that of another copy
}

// findEndOf returns the stamp and time of the stored end of the reported lease e, or of a renewal of it. old is the newest entry of its address.
// began is the best guess at the time of e's transaction.
func (r *Rules) findEndOf(duid []byte, e, old *record.Entry, sameClient bool, began binding.Time) (stamp uint32, at binding.Time, found bool) {
	if sameClient && bytes.Equal(e.Chain, old.Chain) { // the client is there, or has returned
		return 0, 0, false
	}
	address, records := e.Address(), 0
	r.Table.EachRecord(duid, e.Kind, func(_ uint64, rec record.Record) bool {
		for end := range rec.All {
			isEnd := end.State() != binding.Active && end.Holds(&address)
			isNoOlder := int32(end.Stamp()-e.Stamp) >= 0 || end.LastTransaction() >= began
			if isEnd && isNoOlder && bytes.Equal(rec.Chain(end), e.Chain) {
				stamp, at, found = end.Stamp(), end.LastTransaction(), true
			}
		}
		records++
		return !found && records < rules.LookupCost // limit the search, because a client may have thousands of leases
	})
	return stamp, at, found
}

// isAtFormerPort reports whether e is a late copy of a lease whose client has moved since, before the stored end. Such a copy must not outlive a
// deletion, as other copies do.
func (r *Rules) isAtFormerPort(duid []byte, end, e *record.Entry) bool {
	if !end.Ended() || end.Source != e.Source || !rules.SameIA(end, e) || !compareVersions(e, end).isOlder() {
		return false
	}
	_, _, hasMoved := r.findEndOf(duid, e, end, true, e.LastTransaction)
	return hasMoved
}

// precedesDeletedLease reports whether the IPv4 lease e was seen to end before another client's, which an unheard partner may still have.
func (r *Rules) precedesDeletedLease(by *source.Reporter, duid []byte, end, e *record.Entry) bool {
	if !end.IPv4() || end.State != binding.Deleted || !by.HasPartner() || compareVersions(e, end).byStamp >= 0 {
		return false
	}
	mayBeInUse := by.MayLackReportsBefore(end.LastTransaction)
	if reporter := r.Sources.RunningAgent(e.Source, e.Generation); reporter != nil && by.IsEndOfOwnAgent(end) {
		mayBeInUse = by.AwaitsPartnerOf(reporter, end.LastTransaction)
	}
	stamp, _, hasEnded := r.findEndOf(duid, e, end, false, e.LastTransaction)
	return mayBeInUse && hasEnded && stamp == e.Stamp
}

// isFetchedLoser reports whether the partner has granted the running lease e alone, and it has lost against the stored entry of the reporter.
// No backup of the reporter's server has that lease. So it has fetched it, after its own had ended. If its own has gone missing before, that
// client may still use the address.
func (r *Rules) isFetchedLoser(by *source.Reporter, duid []byte, old, e *record.Entry) bool {
	reporter := r.Sources.RunningAgent(e.Source, e.Generation)
	if reporter == nil || !reporter.HasBeenApartSince(e.LastTransaction) || e.Expiry() <= r.Clock {
		return false
	}
	if other, _ := r.findHolders(old, e); other.Source != 0 || (!old.Ended() && by.Lacks(old.Generation)) {
		return false
	}
	return r.hasStoredEnd(duid, e, func(end record.Packed) bool {
		isOfPartner := end.Ender() != source.UnknownServer && end.Ender() != by.ServerOf(old.Generation)
		return end.State() == binding.Reassigned && end.Stamp() == e.Stamp && isOfPartner
	})
}

// outlivesWinner reports whether the running IPv6 lease e has only lost its prefix to a client that has since left the partner. No server has
// reported the end of e, so its client may still use it. In DHCPv4 a contest protects that client.
func (r *Rules) outlivesWinner(by *source.Reporter, duid []byte, end, e *record.Entry) bool {
	if e.IPv4() || e.Expiry() <= r.Clock || end.Inferred || !by.HasPartner() || !by.IsEndOfOtherAgent(end) || r.wasGivenBack(duid, e) {
		return false
	}
	if reporter := r.Sources.RunningAgent(e.Source, e.Generation); reporter != nil && reporter.HasBeenApartSince(e.LastTransaction) && r.isUnheardOf(by, duid, e) {
		return true // it has lost when it came, so the store has no end of it
	}
	return r.hasStoredEnd(duid, e, func(lost record.Packed) bool {
		return lost.State() == binding.Reassigned && lost.Stamp() == e.Stamp && !mayBeRelease(lost)
	})
}

// isGivenBackCopy reports whether a server has released or deleted the version e, which looks a little newer than another client's stored
// lease. Then a clock that is behind has dated the stored lease, and e comes from a server that has missed the end.
func (r *Rules) isGivenBackCopy(duid []byte, old, e *record.Entry) bool {
	if order := compareVersions(e, old); !order.isNewer() || order.byAge >= largestPairSkew || !r.isInUse(old) {
		return false
	}
	return r.hasStoredEnd(duid, e, func(end record.Packed) bool { return end.Stamp() == e.Stamp && mayBeRelease(end) })
}

// mayBeRelease reports whether a stored end may come from a release or a deletion at a server. This includes an end with the state Reassigned and an
// unknown server. A deleted lease gets such an end if it stays in the store until the next client gets its address (see StoreInferredEnd).
func mayBeRelease(end record.Packed) bool {
	return isReportedEnd(end) || end.State() == binding.Reassigned && end.Ender() == source.UnknownServer
}

// followsOwnDeletion reports whether the running lease e comes from a server that has deleted or lost the stored lease. That stays only because
// the partner has it, or is presumed to have it.
func (r *Rules) followsOwnDeletion(old, e *record.Entry) bool {
	reporter := r.Sources.RunningAgent(e.Source, e.Generation)
	return (old.Replaced || r.isOnlyPresumed(old)) && e.Expiry() > r.Clock && reporter != nil && !r.hasClaim(reporter, old)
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

// endWinsByOrder reports whether a server's end needs no comparison of times. That is so if it has reported the stored version before, or an
// older one while no server has the stored one: Kea dates a deletion like the version that it had.
func (r *Rules) endWinsByOrder(by *source.Reporter, old *record.Entry) bool {
	mayBeRepeated := by.IsStillListing() && !hasListedOlderVersion(by, old) // a resync may repeat the end of an earlier lease
	if old.Source != by.Number || mayBeRepeated {
		return false
	}
	other, holds := r.findHolders(old, &record.Entry{Source: by.Number, Generation: by.Generation})
	if holds || other.Source != 0 {
		return holds
	}
	reporter := r.Sources.RunningAgent(by.Number, by.Generation)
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
