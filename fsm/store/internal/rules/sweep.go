package rules

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// After a resync, and at an operator's request, ticks walk over the leases of a source. source.Source.StateAfterSweep says which of these leases the
// source now lacks.

// Sweep continues the sweep of a source: first over the leases, and then over the facts. Loading an address applies what the resync has shown.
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

// sweepLeases continues a sweep over the active leases. It returns how much of limit it has used, and whether it has passed the last lease.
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
