package level14

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
)

// This file says how far the stamp and the age of a version can be trusted, and which times a winning report gets.

// lacksAge reports whether a listed lease is probably in the future of its agent's clock, as after a boot with a dead battery. Its age is then
// negative, and is stored as 0. A lease that really is so new gets its age in the next resync.
func (r *Rules) lacksAge(by *source.Reporter, e *record.Entry) bool {
	return by.IsStillListing() && e.LastTransaction >= r.Clock
}

// wasListedWithoutAge is lacksAge for a stored lease. Its transaction then has exactly the time at which it was stored.
func wasListedWithoutAge(by *source.Reporter, old *record.Entry) bool {
	listedUntil := by.LastResync
	if old.IPv4() && old.HasOlderOption82() { // see supplyOption82
		listedUntil += record.AgeSlack
	}
	mayBeListed := old.LastTransaction <= listedUntil || by.IsOpen(old.Generation)
	return mayBeListed && old.LastTransaction == record.ChangeTime(old.Change)
}

// followsLeaseWithoutAge reports whether the stored lease only looks new, because it was listed without an age, and the report e has a newer stamp.
// That stamp must be true. A change may also lag behind, as all do while cluster time is ahead.
func followsLeaseWithoutAge(by *source.Reporter, old, e *record.Entry) bool {
	isNotAhead := hasTrueStamp(e) || (isReadBehind(e) && !by.IsStillListing())
	return compareVersions(e, old).byStamp > 0 && isNotAhead && wasListedWithoutAge(by, old)
}

// hasTrueStamp reports whether the stamp and the age of a lease give the same time by the cluster's clock.
func hasTrueStamp(e *record.Entry) bool {
	return rules.IsNear(binding.Time(e.Stamp)*1000, e.LastTransaction, record.AgeSlack)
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

// wasStoredBeforeStamp reports whether the stamp of a lease was still in the future when the cluster stored it.
func wasStoredBeforeStamp(old *record.Entry) bool {
	return binding.Time(old.Stamp)*1000 > record.ChangeTime(old.Change)+record.AgeSlack
}

// followsBySameClock reports whether a clock that is a little ahead has dated the stored lease, and then the lease e.
func (r *Rules) followsBySameClock(old, e *record.Entry) bool {
	return r.mayFollowBySameClock(old, e) && !exceedsPairSkew(old)
}

// mayFollowBySameClock is followsBySameClock for a clock that is ahead by any amount.
func (r *Rules) mayFollowBySameClock(old, e *record.Entry) bool {
	wasAhead, isAhead := binding.Time(old.Stamp)*1000-old.LastTransaction, binding.Time(e.Stamp)*1000-r.Clock
	return wasAhead > record.AgeSlack && isAhead < wasAhead+record.AgeSlack && compareVersions(e, old).byStamp > 0
}

// exceedsPairSkew reports whether a lease was read by a clock that is too far ahead for a working pair. A smaller error may have lasted for
// long. Then the stamp is wrong, and the age is right.
func exceedsPairSkew(e *record.Entry) bool {
	return binding.Time(e.Stamp)*1000 > e.LastTransaction+largestPairSkew
}

// trustsStamp reports whether the stamp of a report counts, although its age says that it is earlier than the stored lease. holds says whether
// its server has held that lease. A past stamp may be of a server that has booted with its clock ahead. A future one may be right if cluster time
// has missed an outage of all nodes.
func (r *Rules) trustsStamp(e *record.Entry, holds bool) bool {
	isPast := int32(e.Stamp-uint32(r.Clock/1000)) <= 0
	return holds || (isPast && exceedsPairSkew(e))
}

// isUnclaimed reports whether no server has claimed the stored lease with the expiry of the report e.
func isUnclaimed(old, e *record.Entry) bool {
	for x := range old.Claims {
		if rules.IsNear(x.Expiry(), e.Expiry(), record.AgeSlack) {
			return false
		}
	}
	return true
}

// mayBeClaimed reports whether a server may have claimed the stored lease with the version e. A clock that is ahead makes a claim end earlier.
func mayBeClaimed(old, e *record.Entry) bool {
	for x := range old.Claims {
		if x.Expiry() < e.Expiry()+record.AgeSlack {
			return true
		}
	}
	return false
}

// keepLaterExpiry gives the report e, which has won, the time of the stored lease, unless e is clearly later. Of two copies the later expiry
// counts, because either agent's clock may be ahead. And after a cut line, Kea stores a late update from its partner over a newer lease, which
// the client still uses.
func (r *Rules) keepLaterExpiry(by *source.Reporter, old, e *record.Entry) {
	order := compareVersions(e, old)
	isOlder, isEarlier := order.byAge < 0, order.isEarlier()
	switch {
	case old.Source != e.Source || !by.IsOfPair():
	case e.IPv4() && isReadBehind(old) && followsLeaseWithoutAge(by, old, e):
		// Only e has a real time. The time of an IPv6 lease must not go back, because a router would ignore the change.
		extendToExpiry(e, old)
	case !sameGrant(old, e): // as with dhcpd's copy of its partner's lease, which is a second longer
		if isOlder && e.Expiry() < old.Expiry() {
			e.LastTransaction += min(old.LastTransaction-e.LastTransaction, old.Expiry()-e.Expiry())
		}
		if isEarlier && e.Expiry() < old.Expiry() {
			e.Valid = old.Valid
		}
		isInFutureOfReader := e.LastTransaction >= r.Clock && !hasTrueStamp(e)
		mayBeOlder := r.lacksAge(by, e) || isInFutureOfReader || (order.byStamp < 0 && order.byAge > record.ExpiryRounding)
		wasExtended := order.byStamp == 0 && by.IsShared(old.Generation) // a resync repeats the version that has got a later expiry here
		if mayBeOlder || wasExtended {
			extendToExpiry(e, old)
		}
	case e.Stamp == old.Stamp && (r.lacksAge(by, e) || r.isWrittenAgain(by, e)):
		// Keep the stored time. With the reported time, an old lease would look newer than the lease that followed it.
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
