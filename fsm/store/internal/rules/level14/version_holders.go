package level14

import (
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// This file records which servers hold the stored version of a lease.
//
// A server with a claim is a holder if the claim has exactly the owner's expiry. The owner is one, unless it has inherited a version that it
// never reported: then it keeps its own claim beside the lease. So a lease needs no more memory.

// findHolders returns the claim of a holder of the stored version other than the server that has sent the report, or the zero Claim. holds says
// whether that server is a holder itself.
func (r *Rules) findHolders(old, report *record.Entry) (other record.Claim, holds bool) {
	owner, reporter := old.OwnerClaim(), r.Sources.RunningAgent(report.Source, report.Generation)
	for x := range old.Claims {
		if x.Source != old.Source || x.Expiry() != owner.Expiry() || x.Generation == old.Generation && old.IsInherited() {
			continue
		}
		switch a := r.Sources.RunningAgent(x.Source, x.Generation); {
		case a == nil:
		case a == reporter:
			holds = true
		case other.Source == 0 && !a.InMaintenance() && !r.Sources.HasDropped(&x, old):
			other = x
		}
	}
	return other, holds
}

// isHeldOnlyByPartner reports whether another server holds the stored version, and the server that has sent the report does not.
func (r *Rules) isHeldOnlyByPartner(old, report *record.Entry) bool {
	other, holds := r.findHolders(old, report)
	return other.Source != 0 && !holds
}

// noteInherited is called when the lease e has passed to the server with the claim heir. That server may have another version, or none.
func (r *Rules) noteInherited(e *record.Entry, heir record.Claim, isPresumed bool) {
	if own := e.OwnerClaim(); isPresumed || heir.Expiry() != own.Expiry() {
		heir.SetHolds(&own, false)
		e.OtherClaims.Add(heir, e.Source)
	}
}

// markHolders returns the claims, with the expiries that say whose servers hold the version of the lease owner. The result is valid until the next
// call.
func (r *Rules) markHolders(claims record.Claim, owner *record.Entry, holds func(record.Claim) bool) record.Claim {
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
	owner := r.Sources.RunningAgent(stored.Source, stored.Generation)
	if owner == nil || owner != r.Sources.RunningAgent(loser.Source, loser.Generation) {
		return
	}
	if heir, _ := r.findHolders(stored, loser); heir.Source != 0 {
		stored.Generation, stored.Replaced = heir.Generation, false
		stored.OtherClaims = r.claimsExcept(&stored.OtherClaims, stored, loser).Clone()
		r.Table.Edit(key, func(e *record.Entry) {
			e.Generation, e.Replaced, e.OtherClaims = stored.Generation, false, stored.OtherClaims
		})
	}
}

// disown is called when the owner of the stored lease has overwritten it with old data. Its next resync lacks the lease, and must not end it.
func (r *Rules) disown(by *source.Reporter, stored *table.Stored) {
	old := &stored.Entry
	if old.Source != by.Number || by.IsOfOtherServer(old) || old.IsInherited() {
		return
	}
	if heir, _ := r.findHolders(old, old); heir.Source == 0 { // otherwise noteLoser passes the lease on
		old.Generation = by.SharedGenerationAfter(old.Generation)
		r.Table.Edit(stored.Key(), func(e *record.Entry) { e.Generation = old.Generation })
	}
}
