package rules

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
)

// This file decides between the reports of one source. A version of a lease is its client, transaction, lifetimes and relay data. A server holds
// the stored version if that is its newest report. The stored version stays only while a server holds it, so when all servers have reported the
// same one, that is stored, whatever their clocks showed. Stamps and times decide only while the servers disagree.
//
// A server with a claim is a holder if the claim has exactly the owner's expiry. The owner is one, unless it has inherited a version that it
// never reported: then it keeps its own claim beside the lease. So a lease needs no more memory.

// versionWins reports whether the lease e of the client duid replaces the stored entry, which the same source has reported. Pass sameClient as true
// if both are of one client and identity association.
func (r *Rules) versionWins(by *source.Reporter, duid []byte, old, e *record.Entry, sameClient bool) bool {
	order, isLater := int32(e.Stamp-old.Stamp), e.LastTransaction > old.LastTransaction
	isEarlier := e.LastTransaction < old.LastTransaction-record.ExpiryRounding
	if order > 0 && (!isEarlier || old.Ended()) || by.Overrides(old) || sameClient && isSameVersion(old, e) {
		return true
	}
	if old.Ended() {
		return leaseFollowsEnd(by, old, e, sameClient)
	}
	other, holds := r.findHolders(old, e)
	switch {
	case other.Source == 0:
		if order >= 0 || isLater || isInherited(old) || !by.IsOfOtherServer(old) {
			return true
		}
		// The server may have lost data, as by the restoration of a backup, so it does not take its word back by listing a lease that is older in
		// every way. But the last holder of a pair does: a clock that was behind looks the same, and the two servers may agree by now.
		return (!by.IsStillListing() || holds && by.HasPartner()) && !r.wasReplacedBy(old, duid, e)
	case order == 0: // without a holder's own order, nothing tells two transactions of one second apart
		return holds || sameClient && e.Valid > old.Valid
	}
	// If stamp and age contradict each other, a clock is wrong. A change has just happened, so it wins. A resync lists old leases, so it loses,
	// unless the holder is only a second agent of the same database.
	sameData := r.sources.RunningAgent(other.Source, other.Generation).ReadsDataOf(r.sources.RunningAgent(e.Source, e.Generation))
	return (order > 0 || isLater) && (sameData || !by.IsStillListing())
}

// wasReplacedBy reports whether the store has had the very lease e before the stored one, and their stamps are as far apart as their times. Then
// no clock was wrong, and a server that goes back to e has lost data.
func (r *Rules) wasReplacedBy(old *record.Entry, duid []byte, e *record.Entry) (found bool) {
	address, later := e.Address(), binding.Time(int32(old.Stamp-e.Stamp))*1000
	r.table.EachRecord(duid, e.Kind, func(_ uint64, rec record.Record) bool {
		for end := range rec.All {
			replaced := end.State() == binding.Reassigned || end.State() == binding.Moved
			same := end.Holds(&address) && end.Stamp() == e.Stamp && bytes.Equal(rec.Chain(end), e.Chain)
			found = found || replaced && same && isNear(end.LastTransaction()+later, old.LastTransaction, record.AgeSlack)
		}
		return !found
	})
	return found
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
	if old.Ended() || old.Stamp != e.Stamp || !sameGrant(old, e) || !bytes.Equal(old.Chain, e.Chain) {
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
		if x.Source != old.Source || x.Expiry() != owner.Expiry() || x.Generation == old.Generation && isInherited(old) {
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

// isInherited reports whether the owner of a lease has never reported its version.
func isInherited(e *record.Entry) bool {
	for x := range e.OtherClaims.All {
		if x.Source == e.Source && x.Generation == e.Generation {
			return true
		}
	}
	return false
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
	return r.markHolders(r.mergeClaims(e, old, old.OtherClaims), e, func(x record.Claim) bool {
		return isCopy && x.Expiry() == held.Expiry() && (x.Generation != old.Generation || !isInherited(old))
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

// keepLaterExpiry gives the report e, which has won, the time of the stored lease, unless e is clearly later. Of two copies the later expiry
// counts, because either agent's clock may be ahead. And after a cut line, Kea stores a late update from its partner over a newer lease, which
// the client still uses.
func (r *Rules) keepLaterExpiry(by *source.Reporter, old, e *record.Entry) {
	isOlder := e.LastTransaction < old.LastTransaction
	switch {
	case old.Source != e.Source || !by.IsOfPair():
	case !sameGrant(old, e): // as with dhcpd's copy of its partner's lease, which is a second longer
		if isOlder && e.Expiry() < old.Expiry() {
			e.LastTransaction += min(old.LastTransaction-e.LastTransaction, old.Expiry()-e.Expiry())
		}
	case isOlder || e.Stamp == old.Stamp && e.LastTransaction < old.LastTransaction+record.ExpiryRounding:
		e.LastTransaction = old.LastTransaction
	}
}

// endWinsByOrder reports whether a server's end needs no comparison of times, because that server has reported the stored version before.
func (r *Rules) endWinsByOrder(by *source.Reporter, old *record.Entry) bool {
	if !r.Level.HeldVersions || old.Source != by.Number || by.IsStillListing() { // a resync repeats old ends
		return false
	}
	_, holds := r.findHolders(old, &record.Entry{Source: by.Number, Generation: by.Generation})
	return holds
}
