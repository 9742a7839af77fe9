package fsm

import "github.com/leasehold/leasehold/fsm/binding"

// Keeping events costs each node time and memory, so a cluster starts to keep them only when the first reader asks for them. A log entry marks the start.
// Because all nodes start at that entry, they have the same events, and a reader can continue at any node.

// AppendEvents appends a log entry that makes all nodes keep events from then on.
func AppendEvents(dst []byte) []byte { return appendEntryHeader(dst, TypeEvents) }

// KeepsEvents reports whether Config.Events gets what happens to leases. Once it does, it always will.
func (f *FSM) KeepsEvents() bool { return f.keepsEvents.Load() }

func (f *FSM) applyEvents(e opened, r *Result) error {
	c := newCursor(e.payload)
	if err := c.err(); err != nil {
		return err
	}
	f.store.Load().Advance(r.Index, r.Clock)
	f.keepEvents(r.Index, r.Clock)
	return nil
}

// keepEvents begins to keep the events after a log entry, unless they are kept already.
func (f *FSM) keepEvents(index uint64, clock binding.Time) {
	if log := f.config.Events; log != nil && !f.KeepsEvents() {
		log.Restart(clock, index)
		f.store.Load().ReportEvents(log)
	}
	f.keepsEvents.Store(true)
}
