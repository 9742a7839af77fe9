package problem

import (
	"log/slog"
	"sync"
)

// Set holds the current problems of a source, or of a part of it. Two problems are the same if they differ only in their text. The zero Set
// is empty. A Set is safe for concurrent use.
type Set struct {
	mu    sync.Mutex
	texts map[Problem]string // the keys have no text
	order []Problem          // the keys, in the order of their first Put
}

// Declare fixes the order in which List returns these problems. Other problems follow in the order of their first Put.
func (s *Set) Declare(problems ...Problem) {
	for _, p := range problems {
		s.Put(p.With(""))
	}
}

// Put stores a problem, or ends it if p has no text. It returns the previous text, so that the caller can log a change.
func (s *Set) Put(p Problem) (before string) {
	key := p.With("")
	s.mu.Lock()
	defer s.mu.Unlock()
	before, known := s.texts[key]
	if !known {
		if s.texts == nil {
			s.texts = map[Problem]string{}
		}
		s.order = append(s.order, key)
	}
	s.texts[key] = p.Text
	return before
}

// Report stores p with the text of err, or ends p if err is nil. It logs when the problem begins, changes or ends.
func (s *Set) Report(log *slog.Logger, p Problem, err error) {
	p = p.WithError(err)
	switch before := s.Put(p); {
	case p.Text == before:
	case err != nil:
		log.Warn("trouble with "+p.About, "error", err)
	default:
		log.Info("trouble is over: " + p.About)
	}
}

// Has reports whether the problem exists at present. The text of p is ignored.
func (s *Set) Has(p Problem) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.texts[p.With("")] != ""
}

// List returns a copy of the current problems.
func (s *Set) List() (l List) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.order {
		l = l.Add(p.With(s.texts[p]))
	}
	return l
}
