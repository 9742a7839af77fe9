package store

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

var (
	NewWithHasher     = newStore
	RestoreWithHasher = restore
	PutPrefix         = putPrefix
)

const (
	PlainRoom    = plainRoom
	PrefixOption = prefixOption
)

func (v *View) Hasher() record.Hasher { return v.table.Hash }

func (v *View) FindActive(k binding.Key) (uint64, bool) { return v.table.FindActive(k) }

// ReviewAll does what ticks do after links have changed, one binding at a time.
func (s *Store) ReviewAll(clock binding.Time) {
	s.begin(s.context.Index, clock)
	defer s.mu.Unlock()
	for _, due := s.context.Links.Review(); due; _, due = s.context.Links.Review() {
		s.rules.Review(1)
	}
}
