package leaseevent

import (
	"math"
	"slices"
	"sort"
	"sync"

	"github.com/leasehold/leasehold/fsm/binding"
)

// DefaultSize is how many octets of events a node keeps: about 200,000 events. It keeps half as much again with renewals.
const DefaultSize = 32 << 20

// chunkSize is how much a reader copies while the writer waits.
const chunkSize = 32 << 10

// Log has the newest events. One goroutine writes, and never waits for a slow reader. Make one with New.
type Log struct {
	last    Position
	encoded []byte

	Changes Ring // all events but renewals, which would push the others out
	All     Ring
}

// New returns an empty log that keeps about size octets in Changes.
func New(size int) *Log {
	return &Log{Changes: Ring{limit: max(size/chunkSize, 2)}, All: Ring{limit: max(size/chunkSize/2, 2)}}
}

// Add numbers an event within its log entry, and keeps a copy.
func (l *Log) Add(e *Event) {
	if e.Number = 0; e.Index == l.last.Index {
		e.Number = l.last.Number + 1
	}
	l.last, l.encoded = e.Position, e.append(l.encoded[:0])
	if l.All.add(e.Position, l.encoded); e.Kind != Renew {
		l.Changes.add(e.Position, l.encoded)
	}
}

// Restart empties the log, when the state was replaced by one at this time and index.
func (l *Log) Restart(clock binding.Time, index uint64) {
	for _, r := range []*Ring{&l.Changes, &l.All} {
		r.mu.Lock()
		r.chunks, r.newest = nil, Position{clock, index, math.MaxUint32}
		r.mu.Unlock()
	}
}

// Resume returns where a reader of one of the log's rings goes on after the event at p. That may be a renewal, which Changes lacks. ok is
// false if events would be missing.
func (l *Log) Resume(r *Ring, p Position) (at Position, ok bool) {
	if at, _, ok = r.seek(p); ok && at != p {
		_, ok = l.All.After(p)
	}
	return at, ok
}

// Ring is a bounded list of events. Any goroutine may read it.
type Ring struct {
	limit int // chunks

	mu     sync.Mutex
	chunks []chunk
	newest Position
}

type chunk struct {
	after  Position // of the event before its first
	octets []byte
}

func (r *Ring) add(p Position, encoded []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := len(r.chunks); n == 0 || len(r.chunks[n-1].octets)+len(encoded) > chunkSize {
		var room []byte
		if n == r.limit {
			room, r.chunks = r.chunks[0].octets[:0], r.chunks[1:]
		}
		r.chunks = append(r.chunks, chunk{r.newest, slices.Grow(room, chunkSize)})
	}
	c := &r.chunks[len(r.chunks)-1]
	c.octets, r.newest = append(c.octets, encoded...), p
}

// Newest returns the position from which a reader gets only new events.
func (r *Ring) Newest() Position {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.newest
}

// After returns the next few events after a position. ok is false unless the ring has exactly this position: it is too old, or of a
// history that a restore has undone.
func (r *Ring) After(p Position) (events []Event, ok bool) {
	if at, events, ok := r.seek(p); ok && at == p {
		return events, true
	}
	return nil, false
}

// seek returns the ring's last position that is not after p, and the next few events. ok is false if p is too old.
func (r *Ring) seek(p Position) (at Position, events []Event, ok bool) {
	r.mu.Lock()
	i := sort.Search(len(r.chunks), func(i int) bool { return r.chunks[i].after.Compare(p) > 0 }) - 1
	if at, ok = r.newest, r.newest.Compare(p) <= 0; ok || i < 0 {
		r.mu.Unlock()
		return at, nil, ok
	}
	d, at := decoder(slices.Clone(r.chunks[i].octets)), r.chunks[i].after
	r.mu.Unlock()
	for len(d) > 0 {
		if e := d.event(); e.Compare(p) > 0 {
			events = append(events, e)
		} else {
			at = e.Position
		}
	}
	return at, events, true
}
