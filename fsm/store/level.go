package store

// The format levels at which the store's rules change (../DESIGN.md, Format levels).
const (
	lastLevel    = 3
	sweptLevel   = 4
	silentLevel  = 5
	provenLevel  = 6
	boundedLevel = 7
	proofLevel   = 10
	pairLevel    = 11
)

// SetLevel makes the store apply changes by the rules of a format level from now on. A level below the active one changes nothing.
func (s *Store) SetLevel(level uint32) {
	s.keepLast = s.keepLast || level >= lastLevel
	s.revive = s.revive || level >= sweptLevel
	s.silent = s.silent || level >= silentLevel
	if level >= provenLevel {
		s.PreferProof()
		s.JudgeSilence()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.level = max(s.level, level); s.level >= boundedLevel {
		s.epochs.collect()
		s.current = nil
		s.links.DeferMoves()
	}
	if s.level >= proofLevel && !s.proves {
		s.beginProofs()
	}
	s.pairs = s.pairs || s.level >= pairLevel
}
