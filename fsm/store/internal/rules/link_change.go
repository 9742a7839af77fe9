package rules

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
)

// When links change, stored leases may belong on other links. A review finds and moves them, a part at a time.

const (
	reviewShare = 4    // how many entries a review may read for each lease that it may move
	reviewLimit = 1024 // how many leases a review may move in one log entry
)

// defineLink applies a source's definition of a link.
func (r *Rules) defineLink(by *source.Reporter, l *binding.Link) Outcome {
	agent := by.LinkAgent()
	if agent == "" {
		return r.applyLinkChange(r.Links.Define(by.Name, l))
	}
	by.NoteLinksOf(agent)
	return min(r.applyLinkChange(r.Links.DefineFor(by.Name, agent, l)), r.applyLinkChange(r.Links.Remove(by.Name, l.Label))) // changed, if one is
}

// removeLink applies a source's removal of a link.
func (r *Rules) removeLink(by *source.Reporter, label string) Outcome {
	return min(r.applyLinkChange(r.Links.RemoveFor(by.Name, by.LinkAgent(), label)), r.applyLinkChange(r.Links.Remove(by.Name, label)))
}

// applyLinkChange handles the effect of a change of the link table. Stored leases may belong on other links afterwards. In that case, applyLinkChange schedules
// a review: a walk that finds and moves such leases.
func (r *Rules) applyLinkChange(effect link.Effect) Outcome {
	if effect.None() {
		return Unchanged
	}
	r.noteReselection()
	if len(effect.Names)+len(effect.Prefixes)+len(effect.Relays)+len(effect.Pools) > 0 {
		r.Links.ReviewAgain()
		r.relinked = true
	}
	return Changed
}

// noteReselection sets r.Reselected to the current time if a link-address now selects other links. A subscriber that queries by link cannot catch up
// from an earlier time.
func (r *Rules) noteReselection() {
	if r.Links.TakeReselection() {
		r.Reselected = r.Clock
	}
}

// reviewAtOnce runs one step of the review if the current log entry has changed links. In a small store, one step completes the review.
func (r *Rules) reviewAtOnce() {
	if r.relinked {
		r.relinked = false
		r.Review(reviewLimit)
	}
}

// Review continues the review (see link.Table.Review). It waits while retired links are removed, or it would move leases from one such link
// to the next. It stops only between two places, because the link table remembers no more than the place.
func (r *Rules) Review(limit int) {
	from, due := r.Links.Review()
	if !due || limit <= 0 || slices.ContainsFunc(r.Sources.All, r.Sources.IsRetiring) {
		return
	}
	at := record.EntryKey{Place: from}
	looked, last := 0, from
	var misplaced []record.EntryKey
	more := r.Table.Walk(&at, func(place uint64, rec record.Record, e record.Packed) bool {
		enough := looked >= limit*reviewShare || len(misplaced) >= limit
		if enough && place != last {
			return false
		}
		looked, last = looked+1, place
		if e.State() == binding.Active && r.isMisplaced(place, rec, e) {
			misplaced = append(misplaced, rec.KeyOf(place, e))
		}
		return true
	})
	for _, key := range misplaced {
		if e, found := r.Table.Get(key); found {
			r.MoveToItsLink(key)
			r.MovePrefixesWithAddress(key.DUID, &e)
		}
	}
	r.Links.Reviewed(at.Place, more)
	r.noteReselection()
}

// isMisplaced reports whether a lease belongs on another link than the one where it is.
func (r *Rules) isMisplaced(place uint64, rec record.Record, p record.Packed) bool {
	e := rec.Unpack(p)
	return r.peekLink(&e, rec.DUID()) != record.LinkOf(place)
}

// removeLinksAtOnce begins to remove the links that the current log entry has retired. For most sources it removes them all; ticks remove the rest.
func (r *Rules) removeLinksAtOnce() {
	if !r.Sources.TakeRetired() {
		return
	}
	r.removeLinks(source.RetireLimit)
	r.reviewAtOnce()
}

// removeLinks continues the removal of retired links.
func (r *Rules) removeLinks(limit int) {
	for _, src := range r.Sources.All {
		if limit > 0 && r.Sources.IsRetiring(src) {
			effect, left := r.Links.RemoveRetired(src.Name, limit)
			r.applyLinkChange(effect)
			limit = left
		}
	}
}
