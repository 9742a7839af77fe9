package store

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// SetLevel makes the store apply all further changes by the rules of the given format level. A store uses the rules of level.Floor if it is new, or was
// restored from a snapshot of a lower level.
func (s *Store) SetLevel(number uint32) {
	s.begin(0, 0)
	defer s.mu.Unlock()
	s.context.Level = level.At(number)
}

// ReviewLinks makes Maintain check whether each binding is on the correct link. The state machine calls it when a log entry raises the format level from
// below level.Floor.
func (s *Store) ReviewLinks() {
	s.begin(0, 0)
	defer s.mu.Unlock()
	s.context.Links.ReviewAgain()
}

// DoubtEnds marks ended bindings as swept, so that any later report of the lease can undo the end. It affects the ends whose change number is higher than
// "after". DoubtEnds reads the whole store.
//
// DoubtEnds is used when an old log is converted. If one server has ended a lease and a second server still has it, the current rules may end a lease that
// the old rules kept. After DoubtEnds, the next resync of the second server brings that lease back.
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
