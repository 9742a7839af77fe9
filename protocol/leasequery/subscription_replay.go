package leasequery

import (
	"slices"
	"sync"

	"github.com/leasehold/leasehold/fsm/binding"
)

const (
	pastMarks    = 1 << 18 // the maximum number of changes in one stretch; they take 4 MiB
	maxStretches = 4       // the maximum number of stretches in the cache
)

// past is a cache of old changes that the feed has already dropped. Subscriptions need these changes to catch up. Finding old changes requires a
// scan of all clients, so all subscriptions share this cache.
//
// The cache may be older than a subscription's view, but no update is lost. If an entry has changed again, the subscription sends the entry when it
// reaches the newer change.
type past struct {
	size   int        // the maximum number of changes in one stretch; 0 means pastMarks
	making sync.Mutex // allows only one scan at a time; waiting subscriptions can then use its result

	mu        sync.Mutex
	readers   int
	stretches []stretch // ordered by last use, the newest at the end
	spare     []binding.Mark
}

// stretch is a sorted list of old changes. It covers the change numbers n with after < n <= upTo.
type stretch struct {
	after, upTo uint64
	marks       []binding.Mark
}

// enter registers a subscription as a reader of the cache. The cached changes are kept as long as there is a reader.
func (p *past) enter() {
	p.mu.Lock()
	p.readers++
	p.mu.Unlock()
}

// leave unregisters a reader of the cache. When the last reader leaves, the cache is emptied.
func (p *past) leave() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.readers--; p.readers == 0 {
		p.stretches, p.spare = nil, nil
	}
}

// take appends old changes to dst, until dst is at its capacity. It appends only changes with a number > after. The returned list is complete up to
// the change number upTo. If the changes are not in the cache, take blocks until a scan of all clients has found them.
func (p *past) take(h State, after uint64, dst []binding.Mark) (marks []binding.Mark, upTo uint64) {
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

// copy appends the cached changes with a number > after to dst, until dst is at its capacity. The returned list is complete up to the change number
// upTo. ok is false if the changes are not in the cache.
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

// copy appends the stretch's changes with a number > after to dst, until dst is at its capacity. The returned list is complete up to the change
// number upTo.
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

// walk scans all clients in the newest state. It returns a stretch with the oldest changes that have a number > after.
func (p *past) walk(h State, after uint64) stretch {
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
