package store

import (
	"math"
	"slices"
)

// From format level 10 on, the links that a source no longer has are removed a part at a time. Meanwhile they give no negative answer
// (judge.go), and the review waits: it would move bindings from one such link to the next.

// retireLimit is how many prefixes, relays, pools and names of links one log entry removes or compares.
const retireLimit = 4096

// retireLinks ends a resync of the source's links. The caller then calls removeLinksAtOnce.
func (s *Store) retireLinks(src *source, selected func(agent string) bool) {
	s.links.Retire(src.name, selected)
	s.retired = true
}

// removeLinksAtOnce does a part of the removal in a log entry that has retired links. For most sources that is all of it.
func (s *Store) removeLinksAtOnce() {
	if !s.retired {
		return
	}
	s.retired = false
	if s.proves {
		s.removeLinks(retireLimit)
	} else {
		s.removeLinks(math.MaxInt)
	}
	s.reviewAtOnce()
}

// removeLinks continues the removal of retired links.
func (s *Store) removeLinks(limit int) {
	for _, src := range s.sources {
		if limit > 0 && s.retiring(src) {
			effect, left := s.links.RemoveRetired(src.name, limit)
			s.rehome(effect)
			limit = left
		}
	}
}

func (s *Store) retiring(src *source) bool { return s.links.Retiring(src.name) }

func (s *Store) anyRetiring() bool { return slices.ContainsFunc(s.sources, s.retiring) }

func anyAgent(string) bool { return true }
