package rules

import (
	"cmp"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/internal/leaseevent"
)

// A lease ends by the clock only when its source is complete past its expiry: otherwise the client may have renewed it. Until then the lease
// is overdue, for at most the grace time. Readers see that from Entry.GraceUntil at once. A tick also marks the entry, for two reasons: it
// must not be found due again and again, and subscribers need a change, because their copy of the lease runs out.

// RecheckAfter is the time, in milliseconds, between two checks of a lease that stays overdue although its source is complete. This happens in three cases: the
// agent could not send the lease, the server has lost the lease, or another source with a claim to the lease is not complete yet.
const RecheckAfter = 30_000

// isOverdue reports whether a lease that has run out must be kept.
func (r *Rules) isOverdue(e *record.Entry) bool { return r.lacksProof(e, r.latestEnd(e)) }

// latestEnd returns up to when a renewal must be ruled out. If the server has lost one, the client could renew again until that ran out.
func (r *Rules) latestEnd(e *record.Entry) binding.Time {
	lost := r.Sources.At(e.Source).KeepsLostUntil(e.Generation, e.LastTransaction, e.Valid)
	if lost > r.Clock {
		return e.Expiry()
	}
	return max(e.Expiry(), lost)
}

// lacksProof reports whether the lease may have been renewed before the time t without the cluster's knowledge, and is within its grace time.
func (r *Rules) lacksProof(e *record.Entry, t binding.Time) bool {
	src := r.Sources.At(e.Source)
	switch {
	case r.Clock >= src.GraceEnd(e.Expiry(), r.Sources.Grace):
		return false
	case r.Sources.MayHaveRenewed(src, e, t):
		return true
	// The server has lost data, and that data may have included a renewal that is still valid.
	case max(r.Clock, e.Expiry()) < src.KeepsLostUntil(e.Generation, e.LastTransaction, e.Valid):
		return true
	}
	return e.HasOtherClaims() && !r.ClientHasLeft(&e.OtherClaims, e) && r.Sources.MayHaveRenewed(r.Sources.At(e.OtherClaims.Source), e, t)
}

// keepOverdue marks a lease that has run out as overdue, and sets when a tick must look at it again.
func (r *Rules) keepOverdue(key record.EntryKey, old record.Entry) {
	e, src := old, r.Sources.At(old.Source)
	e.Reprieved, e.Until = true, record.ClampTime(src.GraceEnd(old.Expiry(), r.Sources.Grace))
	if old.Reprieve() != record.RanOut {
		r.emitUnseen(leaseevent.Overdue, key.DUID, &old, min(cmp.Or(r.Sources.UnseenSince(nil, &old), record.Never), old.Expiry()), record.Never)
	}
	if !src.AwaitProofPast(r.latestEnd(&old)) { // the source is complete, so the lease has a reason of its own
		e.Until = min(e.Until, r.Clock+RecheckAfter)
		if lost := src.KeepsLostUntil(old.Generation, old.LastTransaction, old.Valid); lost > r.Clock {
			e.Until = min(e.Until, lost)
		}
		inDoubt := e
		inDoubt.LastTransaction, inDoubt.Valid = overdueTime(&e, r.Clock)
		r.Emit(leaseevent.Doubt, leaseevent.Overdue, 0, key.DUID, &inDoubt)
	}
	if !e.IPv4() { // subscribers get a whole lifetime, and again after half of it
		half := max(binding.Time(e.Valid)*500, 1000)
		if !old.Reprieved || record.ChangeTime(old.Change)+half <= r.Clock {
			e.Change = r.Table.NextChange(key.Place, r.Clock)
		}
		e.Until = min(e.Until, record.ChangeTime(e.Change)+half)
	}
	r.ReplaceVersion(key.Place, key.DUID, old, &e)
}

// reviewOverdue continues the walk over a source's overdue leases, and ends those that need not be kept any more. It begins a new walk when the
// source is complete up to their oldest expiry. It returns how much of the limit it has used.
func (r *Rules) reviewOverdue(src *source.Source, limit int, c *Counts) int {
	o := &src.Proof.Overdue
	switch {
	case src.Overdue == 0:
		*o = source.OverdueLeases{}
		return 0
	case !o.Walking && (o.Oldest == 0 || src.ProvenUntil() < o.Oldest):
		return 0
	case !o.Walking:
		o.Oldest = 0
	}
	var due []record.EntryKey
	looked := 0
	o.Walking = r.Table.Walk(&o.At, func(place uint64, rec record.Record, p record.Packed) bool {
		looked++
		if p.Reprieved() && p.Source() == src.Number {
			if e := rec.Unpack(p); e.Reprieve() == record.RanOut && r.isDueEarlier(src, &e) {
				due = append(due, rec.KeyOf(place, p))
			}
		}
		return len(due) < limit && looked < limit*SweepShare
	})
	for _, key := range due {
		if r.endIfDue(key) {
			c.Expired++
		}
	}
	if !o.Walking {
		o.At = record.EntryKey{}
	}
	return max(len(due), looked/SweepShare)
}

// isDueEarlier reports whether an overdue lease must be judged before the time that keepOverdue has set.
func (r *Rules) isDueEarlier(src *source.Source, e *record.Entry) bool {
	graceIsShorter := e.Until > src.GraceEnd(e.Expiry(), r.Sources.Grace)
	if !r.isOverdue(e) || graceIsShorter {
		return true
	}
	return !src.AwaitProofPast(r.latestEnd(e)) && e.Until > r.Clock+RecheckAfter
}

// ClientHasLeft reports whether the client has moved from the source of the claim x to the source that owns the lease e. Such a move is assumed if two
// conditions hold: the client renewed e after the last look at the source of x, and x is from a different transaction than e.
func (r *Rules) ClientHasLeft(x *record.Claim, e *record.Entry) bool {
	otherTransaction := max(x.Expiry()-e.Expiry(), e.Expiry()-x.Expiry()) > record.ExpiryRounding
	return x.Source != e.Source && e.LastTransaction > r.Sources.At(x.Source).ProvenUntil() && otherTransaction
}
