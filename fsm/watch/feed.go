package watch

import (
	"sort"
	"sync"

	"github.com/leasehold/leasehold/fsm/binding"
)

// DefaultSize is the default number of changes that a Feed keeps. At 4,000 changes a second, this covers one minute. It needs 4 MiB.
const DefaultSize = 1 << 18

// firstSize is the initial capacity of a Feed's ring buffer. The buffer grows as changes arrive.
const firstSize = 1 << 10

// stretch is the maximum number of changes that a reader copies while it holds the lock. This takes a few microseconds.
const stretch = 1 << 12

// Feed keeps the newest changes in a ring buffer, and implements binding.Feed. One goroutine writes; any goroutine may read. Publish and
// After share one mutex, but lock it only while they copy one batch or a limited part of the buffer. So neither method blocks the other for
// long.
type Feed struct {
	size int // how many changes are kept at most

	mu    sync.RWMutex
	ring  []binding.Mark
	begin int    // index of the oldest change in ring
	kept  int    // number of changes in ring
	since uint64 // ring has every change with a higher number

	wait    sync.Mutex
	changed chan struct{} // nil if no reader has called Changed since the last change
}

var _ binding.Feed = (*Feed)(nil)

// New returns an empty feed. The argument is the maximum number of changes that the feed keeps; 0 means DefaultSize.
func New(size int) *Feed {
	if size <= 0 {
		size = DefaultSize
	}
	return &Feed{size: size, ring: make([]binding.Mark, min(size, firstSize))}
}

// Size returns the maximum number of changes that the feed keeps.
func (f *Feed) Size() int { return f.size }

// Publish appends the changes that the state machine has just applied, and wakes waiting readers if there is anything new. The changes must
// already be visible in new views. The argument lost is normally 0. Any other value means that the changes up to that change number are
// missing; the feed then drops its older changes.
func (f *Feed) Publish(marks []binding.Mark, lost uint64) {
	if len(marks) == 0 && lost == 0 {
		return
	}
	f.mu.Lock()
	if lost > 0 {
		f.begin, f.kept, f.since = 0, 0, lost
	}
	f.add(marks)
	f.mu.Unlock()
	f.wake()
}

// Restart empties the feed. Call it after the state was replaced, for example by a snapshot. The argument is the number of the newest
// change in the new state.
func (f *Feed) Restart(newest uint64) {
	f.mu.Lock()
	f.begin, f.kept, f.since = 0, 0, newest
	f.mu.Unlock()
	f.wake()
}

// add appends changes to the ring buffer. If the buffer is full, it drops the oldest changes.
func (f *Feed) add(marks []binding.Mark) {
	if over := len(marks) - f.size; over > 0 {
		f.begin, f.kept, f.since = 0, 0, marks[over-1].Change
		marks = marks[over:]
	}
	f.grow(f.kept + len(marks))
	if over := f.kept + len(marks) - len(f.ring); over > 0 {
		f.since = f.at(over - 1).Change
		f.begin = (f.begin + over) % len(f.ring)
		f.kept -= over
	}
	end := (f.begin + f.kept) % len(f.ring)
	n := copy(f.ring[end:], marks)
	copy(f.ring, marks[n:])
	f.kept += len(marks)
}

// grow makes room in the feed for n applied changes, as far as its size allows.
func (f *Feed) grow(n int) {
	if n <= len(f.ring) || len(f.ring) == f.size {
		return
	}
	room := len(f.ring)
	for room < n && room < f.size {
		room = min(2*room, f.size)
	}
	ring := make([]binding.Mark, room)
	first := copy(ring, f.ring[f.begin:min(f.begin+f.kept, len(f.ring))])
	copy(ring[first:f.kept], f.ring)
	f.ring, f.begin = ring, 0
}

// at is the i-th applied change in the feed, from the oldest.
func (f *Feed) at(i int) binding.Mark { return f.ring[(f.begin+i)%len(f.ring)] }

// After appends to dst the changes whose number is higher than the argument after. It appends them in order, until dst is at its capacity.
// ok is false if the feed has already dropped some of these changes.
func (f *Feed) After(after uint64, dst []binding.Mark) (marks []binding.Mark, ok bool) {
	marks = dst
	for {
		before := len(marks)
		if marks, ok = f.after(after, marks); !ok {
			return marks, before > len(dst) // the changes copied before the writer overtook this reader have no gap
		}
		if len(marks)-before < stretch || len(marks) == cap(marks) {
			return marks, true
		}
		after = marks[len(marks)-1].Change
	}
}

// after is one step of After. It copies at most stretch changes, so that the writer does not wait long for the lock.
func (f *Feed) after(after uint64, dst []binding.Mark) ([]binding.Mark, bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if after < f.since {
		return dst, false
	}
	i := sort.Search(f.kept, func(i int) bool { return f.at(i).Change > after })
	n := min(f.kept-i, cap(dst)-len(dst), stretch)
	from := (f.begin + i) % len(f.ring)
	first := min(n, len(f.ring)-from)
	dst = append(dst, f.ring[from:from+first]...)
	return append(dst, f.ring[:n-first]...), true
}

// Changed returns a channel that is closed when new changes arrive in the feed. Call Changed first, and then Feed.After. In the opposite
// order, a change between the two calls would not wake the reader.
func (f *Feed) Changed() <-chan struct{} {
	f.wait.Lock()
	defer f.wait.Unlock()
	if f.changed == nil {
		f.changed = make(chan struct{})
	}
	return f.changed
}

// Awaited reports whether a reader has called Changed since the newest change.
func (f *Feed) Awaited() bool {
	f.wait.Lock()
	defer f.wait.Unlock()
	return f.changed != nil
}

// wake wakes the readers that wait for applied changes.
func (f *Feed) wake() {
	f.wait.Lock()
	defer f.wait.Unlock()
	if f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
}
