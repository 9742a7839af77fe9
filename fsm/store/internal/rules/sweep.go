package rules

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
)

// After a resync, and at an operator's request, ticks walk over the leases of a source. source.Source.StateAfterSweep says which of them end.

// sweepShare is how many entries a walk may read for each one that a tick may change.
const sweepShare = 16

// sweep continues the sweep of a source. It returns how much of limit it used.
func (r *Rules) sweep(src *source.Source, limit int, c *Counts) int {
	var swept, replaced, relabelled []record.EntryKey
	looked := 0
	more := r.table.Walk(&src.Swept, func(place uint64, rec record.Record, e record.Packed) bool {
		looked++
		if e.State() == binding.Active && e.Source() == src.Number {
			switch src.StateAfterSweep(e.Generation(), e.Stamp(), e.Valid(), e.Replaced()) {
			case binding.Swept:
				swept = append(swept, rec.KeyOf(place, e))
			case binding.Expired:
				replaced = append(replaced, rec.KeyOf(place, e))
			default:
				r.sources.NoteKept(src, rec, e)
				r.emitMissing(src, rec, e)
				src.CountKept(rec, e)
			}
		}
		r.noteReusedAfterLoss(src, rec, e)
		if e.State() == binding.Active && src.Relabels(rec, e) {
			relabelled = append(relabelled, rec.KeyOf(place, e))
		}
		return len(swept)+len(replaced)+len(relabelled) < limit && looked < limit*sweepShare
	})
	before := r.table.Sums.Active
	for _, key := range swept {
		r.endSwept(src, key)
	}
	for _, key := range replaced {
		r.endReplaced(nil, key)
	}
	for _, key := range relabelled {
		r.table.Edit(key, src.Relabel)
	}
	c.Swept += before - r.table.Sums.Active
	if !more {
		src.EndSweep()
	}
	return max(len(swept)+len(replaced)+len(relabelled), looked/sweepShare)
}

// passOn transfers a lease to another server that also has it, so that the sweep need not end it. It returns true if the lease stays.
func (r *Rules) passOn(src *source.Source, key record.EntryKey) bool {
	old, found := r.table.Get(key)
	if !found {
		return false
	}
	byOperator := src.IsForgotten(old.Generation)
	if !byOperator && r.withdrawClaim(nil, key, &old, &old) {
		return true
	}
	for x := range old.OtherClaims.All {
		mayInherit := x.Source != old.Source || byOperator
		if !mayInherit || !r.sources.IsOtherServer(&x, &old) || r.sources.HasDropped(&x, &old) {
			continue
		}
		r.changeOwner(nil, key, old, &x, false)
		if x.Source == old.Source {
			src.Passed.Agents++
		} else {
			src.Passed.Sources++
		}
		return true
	}
	return false
}
