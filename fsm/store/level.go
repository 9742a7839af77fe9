package store

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// SetLevel makes the store apply changes by the rules of a format level from now on. A new store has those of the floor, and so has one
// that is restored from an older snapshot.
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

// DoubtEnds lets the ends that were made after a change give way to any report, as those of a sweep do. It reads the whole store, and is for
// the conversion of an old log. There today's rules may end a lease that the old ones kept, because one server has ended it and another still
// has it. The resync of that server then brings it back.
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
