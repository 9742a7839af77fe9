package store

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// SetLevel makes the store apply changes by the rules of a format level from now on. A new store has the rules of the floor. So does a store that is
// restored from an older snapshot.
func (s *Store) SetLevel(number uint32) {
	s.begin(0, 0)
	defer s.mu.Unlock()
	s.context.Level = level.At(number)
}

// ReviewLinks makes Maintain check the link of every binding. The log entry that reaches the floor does that.
func (s *Store) ReviewLinks() {
	s.begin(0, 0)
	defer s.mu.Unlock()
	s.context.Links.ReviewAgain()
}

// DoubtEnds marks the ends after the given change as swept, so that any report can undo them. It reads the whole store, and serves the conversion of
// an old log. In a conversion, today's rules may end a lease that the old rules kept: one server has ended the lease, and a second server still has
// it. The resync of the second server then brings the lease back.
func (s *Store) DoubtEnds(after uint64) {
	s.begin(0, 0)
	defer s.mu.Unlock()
	var ends []record.EntryKey
	s.table.Walk(&record.EntryKey{}, func(place uint64, r record.Record, e record.Packed) bool {
		if e.State() != binding.Active && e.State() != binding.Moved && e.Order().Change > after {
			ends = append(ends, r.KeyOf(place, e))
		}
		return true
	})
	for _, key := range ends {
		s.table.Edit(key, func(e *record.Entry) { e.State = binding.Swept })
	}
}
