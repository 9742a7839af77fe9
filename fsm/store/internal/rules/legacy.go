package rules

import (
	"bytes"
	"maps"
	"math"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
)

// No cluster at the newest format level uses this file. It stays because every log begins at level 1, and old logs must give the same state.

// ApplyOldResyncBegin begins a resync below format level 6. There a source has one resync at a time, and it ends all that it does not list.
func (r *Rules) ApplyOldResyncBegin(name string, withLinks bool) {
	src := r.sources.FindOrAdd(name)
	if src == nil {
		return
	}
	if src.DefaultGeneration == math.MaxUint8 {
		r.table.MergeGenerations(src.Number, func(uint8) bool { return true }, 0)
		src.DefaultGeneration = 0
	}
	src.DefaultGeneration++
	src.Resyncing, src.Sweeping, src.ResyncHasLinks = true, false, withLinks
	src.Swept = record.EntryKey{}
	if withLinks {
		r.Links.BeginSweep(name)
	}
}

// ApplyOldResyncEnd ends a resync below format level 6.
func (r *Rules) ApplyOldResyncEnd(name string) {
	src := r.sources.ByName[name]
	if src == nil || !src.Resyncing {
		return
	}
	src.Resyncing = false
	src.LastResync = r.Clock
	if src.ResyncHasLinks {
		src.ResyncHasLinks = false
		r.applyLinkChange(r.Links.EndSweep(name))
	}
	src.Sweeping, src.Swept = true, record.EntryKey{}
}

// mergeAtOnce merges old generations if the source has too few free generation numbers. It walks over all leases in one step, and is used only below
// format level 7.
func (r *Rules) mergeAtOnce(src *source.Source) {
	if src.SpareGenerations() < 0 {
		old, into := src.MergeOldResyncs()
		r.table.MergeGenerations(src.Number, func(gen uint8) bool { return old[gen] }, into)
	}
}

// chooseOneClaim does the work of mergeClaims below format level 11, where a lease has room for only one other claim. It prefers a claim of another
// source to a claim within the owner's source. The first kind still keeps the lease if the owner's whole source is removed.
func (r *Rules) chooseOneClaim(owner, loser *record.Entry, before record.Claim) record.Claim {
	if !r.sources.IsOtherServer(&before, owner) {
		before = record.Claim{}
	}
	x := loser.OwnerClaim()
	if !r.sources.IsOtherServer(&x, owner) || x.Source == owner.Source && r.sources.IsOtherServer(&before, loser) {
		return before
	}
	return x
}

// moveAtOnce moves all leases that a change of the link table concerns, below format level 7. This work has no limit.
func (r *Rules) moveAtOnce(effect link.Effect) {
	links := map[binding.LinkID]struct{}{}
	if src := r.sources.ByName[effect.Source]; src != nil {
		for _, name := range effect.Names {
			r.table.AddLinksNamed(links, src.Number, name)
		}
	}
	for _, p := range effect.Prefixes {
		r.table.AddLinksIn(links, p)
		if r.Level.LinkByEvidence {
			for _, id := range r.Links.Having(p) {
				links[id] = struct{}{}
			}
		}
	}
	for _, a := range effect.Relays {
		r.table.AddLinksIn(links, netip.PrefixFrom(a, a.BitLen()))
	}
	ids := slices.Sorted(maps.Keys(links))
	for _, anchored := range []bool{false, true} { // addresses first: delegated prefixes follow them in one step
		for _, id := range ids {
			r.moveFromLink(id, anchored)
		}
	}
	if r.Level.LinkByEvidence && len(effect.Prefixes)+len(effect.Pools) > 0 {
		r.Links.ReviewAgain() // the census does not count relayed leases by their own addresses
	}
}

// moveFromLink moves the misplaced leases of a link: its unrelayed delegated prefixes if anchored is true, and otherwise the rest.
func (r *Rules) moveFromLink(id binding.LinkID, anchored bool) {
	const atOnce = 1024
	at := record.EntryKey{Place: record.PlaceOf(id, 0)}
	for more := true; more; {
		var misplaced []record.EntryKey
		more = r.table.Walk(&at, func(place uint64, rec record.Record, e record.Packed) bool {
			if record.LinkOf(place) != id {
				return false
			}
			isAnchored := e.Kind() == binding.PD && !e.HasChain()
			if e.State() == binding.Active && isAnchored == anchored && r.isMisplaced(place, rec, e) {
				misplaced = append(misplaced, rec.KeyOf(place, e))
			}
			return len(misplaced) < atOnce
		}) && record.LinkOf(at.Place) == id
		for _, key := range misplaced {
			r.moveToItsLink(key)
		}
	}
}

// returnsAtOnce reports whether the lease e may have been granted right after the stored end, which the same source has reported. Servers write
// whole seconds, so the lease may seem older than the end. Within one session, the order of the reports decides. This rule is needed if the agent
// restarted between the two reports.
//
// With Level.Proofs, the rule also applies to the other server of a pair, because its agent may be the only one that reports the new lease. If that
// report is in fact a late copy of the ended lease, the same agent will also report the end.
// From format level 13 on, versionWins decides instead.
func (r *Rules) returnsAtOnce(by *source.Reporter, old, e *record.Entry) bool {
	endedBySource := old.Ended() && !old.Inferred && old.Source == e.Source
	if !r.Level.KeepsRelays || !endedBySource {
		return false
	}
	older := int32(e.Stamp-old.Stamp) < 0 || e.LastTransaction <= old.LastTransaction-1000-record.HalfSecond
	return !older && (r.Level.Proofs || !by.IsEndOfOtherAgent(old))
}

// isLateUpdate is source.Reporter.IsLateUpdate below format level 13, where a server of a pair could not report an older version.
func (r *Rules) isLateUpdate(by *source.Reporter, old *record.Entry, at binding.Time) bool {
	return !r.Level.HeldVersions && by.IsLateUpdate(old, at)
}

// heldVersionWins is versionWins at format level 13, where the last holder of a pair may go back to an older lease.
func (r *Rules) heldVersionWins(by *source.Reporter, duid []byte, old, e *record.Entry, sameClient bool) bool {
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
		if order >= 0 || isLater || old.IsInherited() || !by.IsOfOtherServer(old) {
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
