package rules

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// This file applies the changes that a source reports. It passes reported leases and ends to the Decision of the current format level.

// Batch holds the changes of one source from one log entry. Store.Apply keeps no reference to the slices in a Batch.
type Batch struct {
	Index   uint64       // index of the log entry
	Clock   binding.Time // cluster time after the log entry
	Source  string
	Epoch   uint64 // epoch of the session that sent the changes; 0 if unknown
	Changes []binding.Change
}

// ApplyBatch applies the changes of one source in order.
func (r *Rules) ApplyBatch(b Batch) (c Counts) {
	src := r.Sources.FindOrAdd(b.Source)
	if src == nil {
		return Counts{Ignored: uint64(len(b.Changes))}
	}
	by := r.Sources.ReporterOf(src, b.Epoch)
	isLease := func(c binding.Change) bool { return c.Event == binding.Upsert }
	if a := r.Sources.RunningAgent(src.Number, by.Generation); a != nil && a.InMaintenance() && slices.ContainsFunc(b.Changes, isLease) {
		r.Sources.EndMaintenance(src, a.Agent)
	}
	r.Derived.servers.Reset()
	for changes := range slices.Chunk(b.Changes, table.PrefetchLimit) {
		hints := r.Table.Prefetch(src.Name, changes)
		for i := range changes {
			c.tally(r.applyChange(&by, &changes[i], hints[i]))
		}
	}
	r.reviewAtOnce()
	return c
}

func (r *Rules) applyChange(by *source.Reporter, c *binding.Change, hint table.Hint) Outcome {
	if !r.Sources.AdoptFamily(by.Source, c.Family()) {
		return Ignored
	}
	switch c.Event {
	case binding.Upsert:
		return r.decision().ApplyLease(by, &c.Binding, hint)
	case binding.End:
		return r.decision().EndReported(by, c)
	case binding.DefineLink:
		return r.defineLink(by, c.Link)
	case binding.RemoveLink:
		return r.removeLink(by, c.Link.Label)
	}
	return Ignored
}
