package serving

import (
	"sync"
	"time"
)

// A leader commits its time every second. So a node that is confirmed again and again at the same entry proves that the cluster commits
// nothing, whatever the cause. A node that is only cut off gets no confirmations, and proves nothing.

const (
	// longestGap is the time between two entries that a slow disk can explain.
	longestGap = 8 * time.Second
	// standstillEnds is the time without such a gap that ends a standstill. Single entries do not end it: each new leader commits a few.
	standstillEnds = 25 * time.Second
)

// standstill watches the gaps between entries, across terms. Its times are instants.
type standstill struct {
	mu            sync.Mutex
	applied       uint64
	moved         time.Duration // when applied was first seen
	began, proven time.Duration // of the newest standstill; proven is 0 if there was none
}

// note records that the node had all committed entries at the instant now.
func (s *standstill) note(now time.Duration, applied uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case applied != s.applied:
		s.applied, s.moved = applied, now
	case now-s.moved > longestGap:
		if !s.lasts(now) {
			s.began = s.moved
		}
		s.proven = now
	}
}

func (s *standstill) lasts(now time.Duration) bool {
	return s.proven > 0 && now-s.proven < standstillEnds
}

// Standstill returns the proven length of the present standstill, or 0.
func (g *Gate) Standstill() time.Duration { return g.standstill.length(g.replica.Instant()) }

func (s *standstill) length(now time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.lasts(now) {
		return 0
	}
	return s.proven - s.began
}
