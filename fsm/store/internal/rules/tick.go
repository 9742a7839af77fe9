package rules

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
)

// Tick does the work that time brings: leases run out, sweeps and the patrol go on, old ends are pruned, and leases move to changed links. It
// changes about limit entries at most, and reports whether work is left.
func (r *Rules) Tick(limit int) (c Counts, more bool) {
	r.Derived.servers.Reset()
	left, horizon := limit, r.horizon()
	for ; left > 0; left-- {
		key, found := r.Table.NextDue(horizon)
		if !found {
			break
		}
		r.settleDue(key, &c)
	}
	for _, src := range r.Sources.All {
		if src.Sweeping && left > 0 {
			left -= r.decision().Sweep(src, left, &c)
		}
		if left > 0 {
			left -= r.reviewOverdue(src, left, &c)
		}
		// The coverage records up to when agents have seen the source's leases. An agent's look at its server normally updates it. But there are no looks if a
		// command has pushed the leases, or while all agents are down. So the tick updates the coverage too.
		r.Sources.ReviewCoverage(src, src.Proof.Pushed)
	}
	if left > 0 {
		r.patrolLeases(left, &c)
	}
	r.removeLinks(min(limit*reviewShare, source.RetireLimit))
	r.relinked = false
	// The review gets its own budget, so that sweeps cannot use it up. Nothing else moves leases to their new links.
	r.Review(min(limit, reviewLimit))
	return c, r.decision().Tidy(left) || r.hasWork(horizon)
}

// settleDue handles an entry that is due. It prunes an end, and passes an active lease to endIfDue.
func (r *Rules) settleDue(key record.EntryKey, c *Counts) {
	if key.IsEnd() {
		if r.Table.Prune(key) {
			c.Pruned++
		}
	} else if r.endIfDue(key) {
		c.Expired++
	}
}

// hasWork reports whether another tick is needed at once.
func (r *Rules) hasWork(horizon binding.Time) bool {
	busy := func(src *source.Source) bool {
		return src.Sweeping || r.Sources.IsRetiring(src) || src.Proof.Overdue.Walking
	}
	if _, reviewing := r.Links.Review(); reviewing || r.Patrol.UnderWay() || slices.ContainsFunc(r.Sources.All, busy) {
		return true
	}
	_, due := r.Table.NextDue(horizon)
	return due
}

// horizon returns the time up to which a tick handles entries that are due. It is at most source.MarkAfter behind the clock, which gives working
// agents time for their next look. Without this delay, each lease would be marked as overdue just before it ends.
func (r *Rules) horizon() binding.Time {
	t := r.Clock
	for _, src := range r.Sources.All {
		if until := src.ProvenUntil(); r.Sources.Grace > 0 && until > r.Clock-source.MarkAfter {
			t = min(t, until)
		}
	}
	return t
}
