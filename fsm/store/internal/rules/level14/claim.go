package level14

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// No server speaks for another: an operator's command, or a late request from its partner, deletes a lease at one server only. So each server
// that has a lease has a claim to it, which only its own reports withdraw. A claim to an IPv4 lease that is not in the table is a contest.

// mergeClaims returns the other claims to a lease after two reports of it were compared. Its arguments are the winning report, the losing report,
// and the claims so far. The claims of third servers stay. The losing report becomes a claim if it is from another server than the winning one. The
// result is valid until the next call.
func (r *Rules) mergeClaims(owner, loser *record.Entry, before record.Claim) record.Claim {
	claims := r.claimsExcept(&before, owner, loser)
	if x := loser.OwnerClaim(); r.Sources.IsOtherServer(&x, owner) {
		claims.Add(x, owner.Source)
		claims.Limit(record.MaxAgents)
	}
	return claims
}

// claimsExcept returns the unexpired claims, without those of the servers that sent the two entries. The first entry must be that of the lease's
// owner. The result is valid until the next call.
func (r *Rules) claimsExcept(claims *record.Claim, a, b *record.Entry) record.Claim {
	left := record.Claim{Further: r.further[:0]}
	for x := range claims.All {
		if r.Sources.IsOtherServer(&x, a) && r.Sources.IsOtherServer(&x, b) {
			left.Add(x, a.Source)
		}
	}
	return left
}

// noteLoser updates the claims to a stored active lease, after the report e has lost against it. If e reports the same lease, its server gets a
// claim. If e reports an end or another lease, its server loses its claim.
func (r *Rules) noteLoser(stored *table.Stored, e *record.Entry, sameLease bool) {
	if old := &stored.Entry; sameLease && r.isOnlyPresumed(old) && old.Source == e.Source {
		old.OtherClaims = r.claimsExcept(&old.OtherClaims, old, e).Clone()
		old.Generation = e.Generation
		r.Table.Edit(stored.Key(), func(x *record.Entry) { x.Generation, x.OtherClaims = old.Generation, old.OtherClaims })
	}
	if sameLease && stored.Entry.Reprieve() == record.Presumed { // a server has it
		r.Table.Edit(stored.Key(), (*record.Entry).EndReprieve)
	}
	r.passToOtherHolder(stored.Key(), &stored.Entry, e)
	claims := stored.Entry.OtherClaims
	if sameLease {
		claims = r.claimsAfterLoss(&stored.Entry, e)
	} else {
		claims = r.claimsExcept(&claims, &stored.Entry, e)
		// Keep the claim that marks the lease as inherited. Without that claim, the owner would seem to have reported this version of the lease.
		if own, isInherited := stored.Entry.FindHeirClaim(); isInherited {
			claims.Add(own, own.Source)
		}
	}
	if claims.Source != 0 || stored.Entry.OtherClaims.Source != 0 {
		r.Table.SetClaims(stored.Key(), claims)
	}
}

// withdrawClaim removes a server's claim to an active lease, because that server has deleted its copy. old is the stored lease, and deletion is the
// server's report. It returns true if the lease stays, because another server has it or may have it. Otherwise it changes nothing.
func (r *Rules) withdrawClaim(by *source.Reporter, key record.EntryKey, old, deletion *record.Entry) (stays bool) {
	deleter := r.Sources.RunningAgent(deletion.Source, deletion.Generation)
	if deleter == nil {
		return false
	}
	heir, isPresumed := r.findHeir(old, deleter, deletion.LastTransaction)
	switch heir.Source {
	case 0: // a resync repeats a deletion, and the server that got the lease then may be down now
		owner := r.Sources.RunningAgent(old.Source, old.Generation)
		return owner != nil && owner.InMaintenance() && !r.hasClaim(deleter, old)
	case old.Source: // no change for relays: the client uses the lifetime of its newest transaction
		r.noteDeletion(old, deleter)
		if own, isInherited := old.FindHeirClaim(); isInherited && own.Generation == heir.Generation {
			heir = own // a resync repeats the deletion, and the heir still lacks this version
		}
		r.Table.Edit(key, func(e *record.Entry) {
			e.Generation, e.Replaced = heir.Generation, true
			e.OtherClaims = r.claimsExcept(&old.OtherClaims, e, deletion)
			r.noteInherited(e, heir, isPresumed)
			if until := r.Clock + r.timeForALook(e); isPresumed && until < e.Expiry() {
				e.Reprieved, e.Until = true, until
			}
		})
	default:
		r.changeOwner(by, key, *old, &heir, true)
	}
	if r.Events != nil {
		r.EmitDeleted(by, key.DUID, old, &heir)
	}
	return true
}

// findHeir returns the claim of the server that takes over the lease e, after another server has deleted it. It returns the zero Claim if there is
// none. isPresumed means that the new owner is only assumed to have the lease: the next look at that server decides.
func (r *Rules) findHeir(e *record.Entry, deleter *source.Agent, dated binding.Time) (heir record.Claim, isPresumed bool) {
	for x := range e.Claims {
		if r.Sources.Claimant(&x, e, deleter) != nil && !r.ClientHasLeft(&x, e) {
			return x, false
		}
	}
	heir, looksSoon := r.Sources.PresumePartner(e, deleter, dated)
	// If the grace time is 0, ticks do not wait for an agent's look. So if the heir's agent is down, the lease is not marked as presumed. That agent's next
	// resync then decides whether the lease ends.
	return heir, looksSoon || r.Sources.Grace > 0
}

// hasClaim reports whether the server of an agent is among those that have reported the lease e.
func (r *Rules) hasClaim(a *source.Agent, e *record.Entry) bool {
	for x := range e.Claims {
		if a.ReadsDataOf(r.Sources.RunningAgent(x.Source, x.Generation)) {
			return true
		}
	}
	return false
}

// hasCopy is hasClaim without the claims that a later resync has not repeated.
func (r *Rules) hasCopy(a *source.Agent, e *record.Entry) bool {
	for x := range e.Claims {
		if a.ReadsDataOf(r.Sources.RunningAgent(x.Source, x.Generation)) && !r.Sources.HasDropped(&x, e) {
			return true
		}
	}
	return false
}

// isOnlyPresumed reports whether the owner of a lease has never reported it. That owner must not keep a claim when another server reports the
// lease: it would never withdraw it.
func (r *Rules) isOnlyPresumed(e *record.Entry) bool {
	return e.Reprieve() == record.Presumed
}

// timeForALook returns the time from the deletion of a presumed lease to its first check, and between two checks. So Entry.Until also says from
// when on a look counts. A check must not need a look after its own time: looks arrive late, by seconds on slow disks.
func (r *Rules) timeForALook(e *record.Entry) binding.Time {
	return min(max(binding.Time(e.Valid)*1000/12, source.MarkAfter), rules.RecheckAfter)
}

// staysPresumed reports whether the presumed lease e (see record.Presumed) must still wait for its agent to look at the server, or may be missing
// there only because of the server's clock. Without a grace time, no lease waits for a look.
func (r *Rules) staysPresumed(e *record.Entry) bool {
	a := r.Sources.RunningAgent(e.Source, e.Generation)
	if a == nil || r.Sources.HasMissed(a, e) {
		return false
	}
	return a.Complete < e.Until-r.timeForALook(e) && r.Sources.Grace > 0 || r.Sources.At(e.Source).LostByClock(e.Generation, e.Stamp, e.Valid)
}

// keepPresumed keeps a presumed lease, and sets when a tick checks it again. Waiting for a resync would not be enough, because an agent makes none
// after it has only lost its connection. Near its expiry the lease stops being presumed, so that the patrol can extend it.
func (r *Rules) keepPresumed(key record.EntryKey, old *record.Entry) {
	latest := rules.ExtendFrom(old.Expiry(), old.Valid)
	latest += (old.Expiry() - latest) / 2 // this leaves the patrol time for one round before the lease expires
	// Check again soon even if the agent seems to be away. After an outage, the agent may look at any moment.
	until, isNearExpiry := min(r.Clock+r.timeForALook(old), latest), r.Clock >= latest
	r.Table.Edit(key, func(e *record.Entry) {
		if e.Until = until; isNearExpiry {
			e.EndReprieve()
		}
	})
}

// outlivesEnd reports whether the reported lease e takes effect although a newer end is stored. It does if the end only means that another server
// has deleted its own copy. An IPv4 lease also takes effect if there is little room left for contests.
func (r *Rules) outlivesEnd(end, e *record.Entry, sameClient bool) bool {
	a := r.Sources.RunningAgent(e.Source, e.Generation)
	switch {
	case a == nil || !end.Ended() || e.Expiry() <= r.Clock:
		return false
	// Accept the lease instead of using another contest. A lease that may be stale does less harm than a full list of contests, which puts all free
	// addresses of a source in doubt.
	case e.IPv4() && r.Sources.ContestsAreScarce():
		return true
	case end.State != binding.Deleted || !sameClient:
		return false
	case e.IPv4() && record.ChangeTime(end.Change) <= a.Returned: // this server was in maintenance: most likely it was a release, and a contest is enough
		return false
	}
	return r.Sources.FindEnder(end, a) != nil
}

// extendToClaim gives an IPv4 lease that has run out its Source.ClaimedLifetime. It reports whether the lease stays.
func (r *Rules) extendToClaim(key record.EntryKey, old record.Entry) bool {
	if !old.IPv4() {
		return false
	}
	e := old
	if e.Valid = r.Sources.At(e.Source).ClaimedLifetime(&old, r.Clock); e.Valid == old.Valid {
		return false
	}
	e.EndReprieve()
	e.Change = r.Table.NextChange(key.Place, r.Clock)
	r.EmitChange(nil, key.Place, key.DUID, &old, &e)
	r.ReplaceVersion(key.Place, key.DUID, old, &e)
	return true
}

// changeOwner transfers a stored lease to the server that has the claim x. The last argument is the new value of Entry.Replaced.
func (r *Rules) changeOwner(by *source.Reporter, key record.EntryKey, old record.Entry, x *record.Claim, replaced bool) {
	e := old
	e.Source, e.Generation, e.LinkName, e.Replaced = x.Source, x.Generation, x.LinkName, replaced
	e.OtherClaims = r.claimsExcept(&old.OtherClaims, &e, &old)
	e.EndReprieve()                              // a tick decides again, for the new owner
	if x.Expiry() < e.Expiry()-record.AgeSlack { // it knows only an earlier transaction
		e.Valid = uint32(max(x.Expiry()-e.LastTransaction, 1000) / 1000)
		e.Preferred = min(e.Preferred, e.Valid)
	}
	e.Change = r.Table.NextChange(key.Place, r.Clock)
	r.EmitChange(by, key.Place, key.DUID, &old, &e)
	r.ReplaceVersion(key.Place, key.DUID, old, &e)
	r.MoveToItsLink(key) // the new owner's source may assign the lease to another link
	r.MovePrefixesWithAddress(key.DUID, &e)
}
