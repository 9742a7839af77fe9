package kea

import (
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// heldMost and heldOctets bound the pushes that are not acknowledged.
const (
	heldMost   = 1 << 16  // rows
	heldOctets = 64 << 20 // of the requests that they came in
	heldEarly  = 1 << 14  // rows, beyond which pushes are not answered early
)

// pendingPush is a push that is on its way to the cluster.
type pendingPush struct {
	rows    []record.Row // that take effect, once that is ruled on
	count   int          // of all
	octets  int          // of the request
	arrived time.Time
	conn    uint64
	stated  chan (<-chan struct{}) // capacity 1: the receipt; a newer one takes the place of an older one
	receipt <-chan struct{}        // the newest; the pump's
}

// setReceipt gives the receipt to whoever waits with the answer to Kea's push.
func (h *pendingPush) setReceipt(receipt <-chan struct{}) {
	h.receipt = receipt
	for {
		select {
		case h.stated <- receipt:
			return
		default:
		}
		select {
		case <-h.stated:
		default:
		}
	}
}

// queue is between the listener and the pump.
type queue struct {
	ready chan struct{} // capacity 1

	mu      sync.Mutex
	waiting []*pendingPush
	rows    int // of pushes that are not acknowledged, waiting or stated
	octets  int
}

func newQueue() *queue { return &queue{ready: make(chan struct{}, 1)} }

// put appends a push of Kea; false: there is no room.
func (q *queue) put(h *pendingPush) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.rows > 0 && (q.rows+h.count > heldMost || q.octets+h.octets > heldOctets) {
		return false
	}
	q.rows += h.count
	q.octets += h.octets
	q.waiting = append(q.waiting, h)
	q.wake()
	return true
}

// wake has the pump, which states Kea's leases, look what there is to do.
func (q *queue) wake() {
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// overloaded tells whether so much waits for the cluster that Kea should wait too.
func (q *queue) overloaded() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.rows > heldEarly
}

// take gives all pushes of Kea that wait, in the order of arrival.
func (q *queue) take() []*pendingPush {
	q.mu.Lock()
	defer q.mu.Unlock()
	w := q.waiting
	q.waiting = nil
	return w
}

// done tells that a push of Kea is acknowledged.
func (q *queue) done(h *pendingPush) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.rows -= h.count
	q.octets -= h.octets
}

// mendPause is between full statements because of missed pushes.
const mendPause = 15 * time.Second

// breaker is open from when a push was not acknowledged in time until anything is again: meanwhile pushes are not waited for, so
// that Kea does not keep more and more of them. gap tells that something was refused and has to be made good.
type breaker struct {
	mu   sync.Mutex
	open bool
	gap  bool
}

func (b *breaker) trip() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.open = true
}

// close has Kea's pushes waited for again, and tells whether they were not.
func (b *breaker) close() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	was := b.open
	b.open = false
	return was
}

func (b *breaker) tripped() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.open
}

func (b *breaker) miss() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.gap = true
}

// needsResync tells whether pushes of Kea were missed that can be made good now: not while the breaker is open.
func (b *breaker) needsResync() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.gap && !b.open
}

// resyncRequested notes that a full statement was asked for, which makes good the pushes of Kea that were missed.
func (b *breaker) resyncRequested() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.gap = false
}

// resyncAfterMisses asks for a full statement when pushes of Kea were missed and are taken again, soon, but not one after
// the other: anybody who reaches the listener can cause it. The lease file misses nothing.
func (p *pump) resyncAfterMisses() {
	if !p.breaker.needsResync() {
		return
	}
	now := p.config.now()
	if wait := mendPause - now.Sub(p.mended); wait > 0 {
		p.again.Reset(wait)
		return
	}
	p.mended = now
	p.breaker.resyncRequested()
	p.counter.add(func(t *ServerTotals) { t.Gaps++ })
	switch {
	case len(p.readers) == 0:
		p.log.Error("pushes from Kea were lost; cannot read the leases again without the lease file or Kea's command API")
	case !p.readers[0].file:
		p.log.Warn("pushes from Kea were lost; reading all leases again")
		p.readers[0].want()
	}
}
