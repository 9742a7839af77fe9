package slab

import (
	"cmp"
	"slices"
	"sync"
	"time"
	"unsafe"
)

// A step of Trim sorts stepValues values into their slabs, or returns the unused memory of one slab, with at most 128 system calls.
const (
	stepValues = 1024
	stepEvery  = 10 * time.Millisecond
	mostSteps  = 4 // in one call, after a long pause
)

// Pool hands out values of a type that has no pointers. The zero Pool is ready for use, by any number of goroutines.
type Pool[T any] struct {
	mu      sync.Mutex
	slabs   []*slab[T] // by address
	open    int        // the slabs before this one have no free value
	back    []*T       // put back, and not yet marked as free in their slabs
	untidy  int        // how many slabs have untidy set
	used    int
	trimmed time.Time
}

// Get returns a value with any content.
func (p *Pool[T]) Get() *T {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.used++
	if last := len(p.back) - 1; last >= 0 {
		v := p.back[last]
		p.shorten(last)
		return v
	}
	for p.open < len(p.slabs) && p.slabs[p.open].full() {
		p.open++
	}
	if p.open == len(p.slabs) {
		s := newSlab[T]()
		p.open, _ = p.search(s.begin)
		p.slabs = slices.Insert(p.slabs, p.open, s)
	}
	return p.slabs[p.open].take()
}

// Put takes back a value that Get returned, once. Nobody may read it afterwards: its content can change at any time.
func (p *Pool[T]) Put(v *T) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.used--
	p.back = append(p.back, v)
}

// Used is how many values were handed out and not put back.
func (p *Pool[T]) Used() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used
}

// Trim returns some memory of the values that were put back, more if its last call was long before now. Call it often: one call does a
// few steps at most, however much is left.
func (p *Pool[T]) Trim(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for range min(now.Sub(p.trimmed)/stepEvery, mostSteps) {
		p.trimmed = now
		if len(p.back) > 0 {
			p.sortBack()
		} else if p.untidy > 0 {
			p.tidyOne()
		}
	}
}

// sortBack marks some of the values that were put back as free.
func (p *Pool[T]) sortBack() {
	rest := max(0, len(p.back)-stepValues)
	for _, v := range p.back[rest:] {
		i, first := p.search(address(v))
		if !first {
			i--
		}
		s := p.slabs[i]
		if !s.untidy {
			s.untidy = true
			p.untidy++
		}
		s.give(v)
		p.open = min(p.open, i)
	}
	if p.shorten(rest); rest == 0 {
		p.back = nil // it may have been large
	}
}

// shorten keeps the first n values that were put back. A pointer behind them would keep its slab in memory.
func (p *Pool[T]) shorten(n int) {
	clear(p.back[n:])
	p.back = p.back[:n]
}

// tidyOne returns the free memory of one slab to the system: of the one that Get would use last. If no value of that slab is used, the
// garbage collector gets it.
func (p *Pool[T]) tidyOne() {
	i := len(p.slabs) - 1
	for !p.slabs[i].untidy {
		i--
	}
	p.untidy--
	if p.slabs[i].tidy(); p.slabs[i].empty() {
		p.slabs = slices.Delete(p.slabs, i, i+1)
	}
}

// search returns the first slab that does not begin before an address, and whether it begins there.
func (p *Pool[T]) search(at uintptr) (int, bool) {
	return slices.BinarySearchFunc(p.slabs, at, func(s *slab[T], at uintptr) int { return cmp.Compare(s.begin, at) })
}

// address is where a value of the heap is. Go does not move these.
func address[T any](v *T) uintptr { return uintptr(unsafe.Pointer(v)) }
