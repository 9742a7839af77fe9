package leasequery

import (
	"slices"
	"sync"

	"github.com/leasehold/leasehold/fsm/binding"
)

const (
	pastMarks    = 1 << 18 // the most changes in one stretch: 4 MiB
	maxStretches = 4       // the most stretches in the cache
)

// past is a cache of old changes that the feed no longer has. Finding them takes a walk over all clients, so the subscriptions that catch up share
// the result.
//
// The cache may be older than a subscription's view. That loses nothing: an entry that has changed again is sent at its newer change.
type past struct {
	size   int        // the most changes in one stretch; 0 means pastMarks
	making sync.Mutex // one walk at a time, for all that wait

	mu        sync.Mutex
	readers   int
	stretches []stretch // ordered by last use, the newest at the end
	spare     []binding.Mark
}

// stretch has the changes in a range of numbers, in order.
type stretch struct {
	after, upTo uint64
	marks       []binding.Mark
}

// enter says that a subscription begins to read old changes; they are kept until all subscriptions have left.
func (p *past) enter() {
	p.mu.Lock()
	p.readers++
	p.mu.Unlock()
}

// leave says that a subscription no longer reads old changes.
func (p *past) leave() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.readers--; p.readers == 0 {
		p.stretches, p.spare = nil, nil
	}
}

// take appends to dst the changes that follow the number after, until dst is at its capacity. The list is complete up to the number upTo. If the
// cache lacks these changes, take waits for a walk.
func (p *past) take(h History, after uint64, dst []binding.Mark) (marks []binding.Mark, upTo uint64) {
	marks, upTo, ok := p.copy(after, dst)
	if ok {
		return marks, upTo
	}
	p.making.Lock()
	defer p.making.Unlock()
	if marks, upTo, ok = p.copy(after, dst); ok { // another subscription has made it meanwhile
		return marks, upTo
	}
	s := p.walk(h, after)
	p.keep(s)
	return s.copy(after, dst)
}

// copy is like take, but returns false instead of waiting for a walk.
func (p *past) copy(after uint64, dst []binding.Mark) (marks []binding.Mark, upTo uint64, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, s := range p.stretches {
		if s.after <= after && after < s.upTo {
			p.stretches = append(slices.Delete(p.stretches, i, i+1), s)
			marks, upTo = s.copy(after, dst)
			return marks, upTo, true
		}
	}
	return dst, 0, false
}

// copy appends as many of the old changes for a subscription as fit into dst.
func (s *stretch) copy(after uint64, dst []binding.Mark) (marks []binding.Mark, upTo uint64) {
	i, _ := slices.BinarySearchFunc(s.marks, after+1, func(m binding.Mark, n uint64) int {
		if m.Change < n {
			return -1
		}
		return 1
	})
	rest := s.marks[i:]
	if room := cap(dst) - len(dst); len(rest) > room {
		rest = rest[:room]
		return append(dst, rest...), rest[room-1].Change
	}
	return append(dst, rest...), s.upTo
}

// walk finds a stretch of old changes for subscriptions in the newest state.
func (p *past) walk(h History, after uint64) stretch {
	v := h.Latest()
	defer v.Release()
	size := p.size
	if size == 0 {
		size = pastMarks
	}
	p.mu.Lock()
	room := p.spare
	p.spare = nil
	p.mu.Unlock()
	if cap(room) < size {
		room = make([]binding.Mark, 0, size)
	}
	s := stretch{after: after, upTo: v.Change()}
	switch s.marks = v.Oldest(after, room[:0]); {
	case len(s.marks) == cap(s.marks):
		s.upTo = s.marks[len(s.marks)-1].Change
	case len(s.marks) < cap(s.marks)/2:
		s.marks = slices.Clone(s.marks)
	}
	return s
}

// keep adds a stretch to the cache. If the cache is full, it drops the stretch that was used least recently.
func (p *past) keep(s stretch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.readers == 0 {
		return
	}
	if len(p.stretches) == maxStretches {
		p.spare = p.stretches[0].marks
		p.stretches = slices.Delete(p.stretches, 0, 1)
	}
	p.stretches = append(p.stretches, s)
}
