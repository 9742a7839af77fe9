package rules

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/internal/proof"
)

// Resyncs, looks and operators change what is known of a source, which package source keeps. They reach leases only through the sweep that
// follows, and through the links that they retire.

// ApplyResyncBegin begins a resync of a source.
func (r *Rules) ApplyResyncBegin(name string, begin source.ResyncBegin) {
	src := r.Sources.FindOrAdd(name)
	if src == nil || begin.IPv4 && !r.Sources.AdoptFamily(src, binding.IPv4) {
		return
	}
	r.Sources.NoteFeeder(src, &begin)
	if r.freeGenerations(src, source.ForgetRoom) {
		r.Sources.OpenResync(src, begin, r.Table.Change)
	} else {
		src.IgnoreResync(begin.Epoch)
	}
}

// ApplyResyncEnd ends the resync of a session, and begins the sweep. It returns false if the session has no open resync.
func (r *Rules) ApplyResyncEnd(name string, epoch uint64, end source.ResyncEnd) bool {
	src := r.Sources.ByName[name]
	if src == nil || !r.Sources.CloseResync(src, epoch, end) {
		return false
	}
	r.removeLinksAtOnce()
	return true
}

// ApplyLooks records the newest looks of agents at their servers.
func (r *Rules) ApplyLooks(records []proof.Record) {
	r.Sources.RecordLooks(records)
	r.removeLinksAtOnce()
	r.Sources.AdvanceAll()
	r.Derived.servers.Reset()
	r.Derived.reviewUnsettled()
}

// ApplyForget applies an operator's word about a source: that leases are to end, or that a server does not count.
func (r *Rules) ApplyForget(name string, what source.Forget) {
	switch src := r.Sources.ByName[name]; {
	case src == nil:
	case what.Maintenance:
		r.Sources.BeginMaintenance(src, what.Agent)
		r.Derived.servers.Reset()
		r.Derived.reviewUnsettled()
	default:
		src.EnsureSweepRules()
		if r.freeGenerations(src, 0) { // false only if it is called again and again, and the sweeps have not run
			r.Sources.Forget(src, what)
			r.removeLinksAtOnce()
		}
	}
}

// freeGenerations frees generation numbers of the source if few are left. It reports whether there are enough for another resync, plus the given
// reserve.
func (r *Rules) freeGenerations(src *source.Source, spare int) bool {
	r.Sources.DropEmptyResyncs(src)
	return r.Sources.MakeRoom(src, spare)
}
