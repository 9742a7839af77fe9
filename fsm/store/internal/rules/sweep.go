package rules

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// A sweep is a walk over the leases of a source, which ticks do in parts. It follows a resync or an operator's request, and ends the leases that the
// source no longer has. source.Source.StateAfterSweep decides which leases these are.

// Sweep continues the sweep of a source, and returns how much of limit it has used. The sweep walks first over the leases, and then over the stored facts.
// Loading and storing each affected address is enough, because loadFacts applies the result of the resync.
func (r *Derived) Sweep(src *source.Source, limit int, c *Counts) (used int) {
	before := r.Table.Sums.Active
	at, isInFacts := table.FactsKeyIn(&src.Swept)
	if !isInFacts {
		if used, isInFacts = r.sweepLeases(src, limit); isInFacts {
			src.Swept = at.AsEntryKey()
		}
	}
	more := true
	for ; isInFacts && more && used < limit; used++ {
		if more = r.Table.NextFacts(&at, copies.Concerns); more {
			r.load(&at.Address)
			r.store()
		}
		src.Swept = at.AsEntryKey()
	}
	c.Swept += before - min(before, r.Table.Sums.Active)
	if !more {
		src.EndSweep()
		return used - 1
	}
	return used
}

// sweepLeases continues the first phase of a sweep, which walks over the active leases. It returns how much of limit it has used, and whether the walk has
// reached the end.
func (r *Derived) sweepLeases(src *source.Source, limit int) (used int, isDone bool) {
	var affected []record.Address
	looked := 0
	more := r.Table.Walk(&src.Swept, func(_ uint64, rec record.Record, e record.Packed) bool {
		if looked++; e.State() == binding.Active {
			isOwn := e.Source() == src.Number
			isLacking := isOwn && src.StateAfterSweep(e.Generation(), e.Stamp(), e.Valid(), e.Replaced()) != binding.Active
			if isOwn && !isLacking {
				r.Sources.NoteKept(src, rec, e)
				r.EmitMissing(src, rec, e)
				src.CountKept(rec, e)
			}
			if isLacking || src.Relabels(rec, e) {
				affected = append(affected, record.Address{Octets: e.Octets(), Bits: e.Bits(), Delegated: e.Kind() == binding.PD})
			}
		}
		return len(affected) < limit && looked < limit*SweepShare
	})
	for i := range affected {
		r.load(&affected[i])
		r.store()
	}
	return max(len(affected), looked/SweepShare), !more
}
