package level14

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
)

// Sweep continues the sweep of a source. The parameter limit bounds the work, counted in leases. Sweep returns how much of this limit it has used.
func (r *Rules) Sweep(src *source.Source, limit int, c *rules.Counts) int {
	var swept, replaced, relabelled []record.EntryKey
	looked := 0
	more := r.Table.Walk(&src.Swept, func(place uint64, rec record.Record, e record.Packed) bool {
		looked++
		if e.State() == binding.Active && e.Source() == src.Number {
			switch src.StateAfterSweep(e.Generation(), e.Stamp(), e.Valid(), e.Replaced()) {
			case binding.Swept:
				swept = append(swept, rec.KeyOf(place, e))
			case binding.Expired:
				replaced = append(replaced, rec.KeyOf(place, e))
			default:
				r.Sources.NoteKept(src, rec, e)
				r.EmitMissing(src, rec, e)
				src.CountKept(rec, e)
			}
		}
		r.noteReusedAfterLoss(src, rec, e)
		if e.State() == binding.Active && src.Relabels(rec, e) {
			relabelled = append(relabelled, rec.KeyOf(place, e))
		}
		return len(swept)+len(replaced)+len(relabelled) < limit && looked < limit*rules.SweepShare
	})
	before := r.Table.Sums.Active
	for _, key := range swept {
		r.endSwept(src, key)
	}
	for _, key := range replaced {
		r.EndReplaced(nil, key)
	}
	for _, key := range relabelled {
		r.Table.Edit(key, src.Relabel)
	}
	c.Swept += before - r.Table.Sums.Active
	if !more {
		src.EndSweep()
	}
	return max(len(swept)+len(replaced)+len(relabelled), looked/rules.SweepShare)
}

// passOn transfers a lease to another server that also has it, so that the sweep need not end it. It returns true if the lease stays.
func (r *Rules) passOn(src *source.Source, key record.EntryKey) bool {
	old, found := r.Table.Get(key)
	if !found {
		return false
	}
	byOperator := src.IsForgotten(old.Generation)
	if !byOperator && r.withdrawClaim(nil, key, &old, &old) {
		return true
	}
	for x := range old.OtherClaims.All {
		mayInherit := x.Source != old.Source || byOperator
		if !mayInherit || !r.Sources.IsOtherServer(&x, &old) || r.Sources.HasDropped(&x, &old) {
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
