package feed

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// errProtocol is wrapped when a node's answers contradict what was sent.
var errProtocol = errors.New("answer out of order")

// window holds the unacknowledged batches of one epoch, in order. The first batch has the sequence number base. The source's goroutine pushes
// batches. A session sends them, and removes them when they are acknowledged.
//
//	acknowledged │ sent in this session │ not sent │ held (hold.go) │
//	        base ┘                 next ┘
type window struct {
	limit int // the maximum memory size of all pending batches, in octets

	mu             sync.Mutex
	history        history
	pending        []*batch
	held           heldBatches
	base           uint64 // sequence number of pending[0]
	next           int    // index in pending of the next batch to send
	sent           uint64 // the highest sequence number that was sent and still refers to the same batch
	octets         int    // memory size of all pending and held batches
	octetsInFlight int    // sizeInFlight of pending[:next]
	maxInFlight    int    // the node's limit for octetsInFlight
	suspects       int    // number of batches at the start of pending that are sent one at a time, to find the batch that the node refuses
	closed         bool   // whether the source has pushed its last batch

	room  chan struct{} // capacity 1: signalled when octets has decreased
	ready chan struct{} // capacity 1: signalled when take may return a batch, or done may return true
}

func newWindow(limit int) *window {
	return &window{limit: limit, base: 1, room: make(chan struct{}, 1), ready: make(chan struct{}, 1)}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// push appends a batch. It blocks while the batch would exceed the limit. An empty window accepts a batch of any size. If ctx ends, a batch of
// changes is appended beyond the limit: the next run of the source may not find these changes again.
func (w *window) push(ctx context.Context, b *batch) error {
	for {
		w.mu.Lock()
		if w.octets == 0 || w.octets+b.memorySize() <= w.limit {
			w.add(b)
			w.mu.Unlock()
			return nil
		}
		w.release()
		w.mu.Unlock()
		select {
		case <-w.room:
		case <-ctx.Done():
			if b.content == changes {
				w.mu.Lock()
				w.add(b)
				w.mu.Unlock()
			}
			return context.Cause(ctx)
		}
	}
}

// receipt returns a channel that is closed when all batches pushed so far are acknowledged.
func (w *window) receipt() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.held.batches) > 0 {
		return addReceipt(w.held.batches)
	}
	return addReceipt(w.pending)
}

// addReceipt returns a channel that is closed when the last of the batches is acknowledged.
func addReceipt(batches []*batch) <-chan struct{} {
	c := make(chan struct{})
	if len(batches) == 0 {
		close(c)
		return c
	}
	last := batches[len(batches)-1]
	last.receipts = append(last.receipts, c)
	return c
}

// close records that no more batches will be pushed.
func (w *window) close() {
	w.mu.Lock()
	w.release()
	w.closed = true
	w.mu.Unlock()
	signal(w.ready)
}

// done reports whether the window is closed and all batches are acknowledged.
func (w *window) done() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.closed && len(w.pending) == 0
}

// idle reports whether no batch waits for an acknowledgement.
func (w *window) idle() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.pending) == 0
}

// take returns the next batch to send and its sequence number. It returns nil if there is no batch, or if enough is in flight. A batch that is
// larger than maxInFlight is sent alone. The caller gets its own reference to the body, and frees it after sending. The reference is needed
// because an earlier transmission of the batch may be acknowledged meanwhile.
func (w *window) take() (*batch, uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.next == len(w.pending) || (w.suspects > 0 && w.next > 0) {
		return nil, 0
	}
	b := w.pending[w.next]
	if w.next > 0 && w.octetsInFlight+w.sizeInFlight(b) > w.maxInFlight {
		return nil, 0
	}
	sequence := w.base + uint64(w.next)
	w.next++
	w.octetsInFlight += w.sizeInFlight(b)
	w.sent = max(w.sent, sequence)
	b.body.Ref()
	return b, sequence
}

// sizeInFlight returns the size of the batch b, in octets, as the node counts it. The node has a limit for unacknowledged data. If the agent exceeds that
// limit, the node stops reading the stream, and the agent's reports are blocked too.
func (w *window) sizeInFlight(b *batch) int {
	return max(b.wireSize(), w.maxInFlight/ingestv1.MaxBatchesInFlight)
}

// resume prepares the window for a new session, with two values from the node's welcome. applied is the sequence number of the last batch that the cluster
// has applied. allowed is the limit for octets in flight. resume removes the applied batches, and returns their tally. The error wraps errEpochLost if
// applied is lower than an earlier acknowledgement, or higher than any batch that was sent. The node's numbers then do not belong to this epoch.
func (w *window) resume(applied uint64, allowed int) (tally, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if applied+1 < w.base {
		w.history.lacking = int(min(w.base-1-applied, uint64(len(w.history.batches))))
	}
	if applied+1 < w.base || applied > w.sent {
		return tally{}, fmt.Errorf("the node says that its newest batch is %d, which is not between %d and %d: %w", applied, w.base-1, w.sent, errEpochLost)
	}
	w.next, w.octetsInFlight, w.maxInFlight = 0, 0, allowed
	return w.drop(int(applied + 1 - w.base)), nil
}

// acknowledge removes the batches up to the sequence number, and returns their tally. The tally is empty for the second acknowledgement of a
// batch that was sent twice.
func (w *window) acknowledge(sequence uint64) (tally, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if sequence > w.sent {
		return tally{}, fmt.Errorf("acknowledgement of batch %d, the newest sent is %d: %w", sequence, w.sent, errProtocol)
	}
	if sequence < w.base {
		return tally{}, nil
	}
	return w.drop(int(sequence + 1 - w.base)), nil
}

// drop removes the first n batches, and returns their tally. The caller holds mu.
func (w *window) drop(n int) (sum tally) {
	for i, b := range w.pending[:n] {
		sum.leases += b.tally.leases
		sum.ends += b.tally.ends
		sum.links += b.tally.links
		sum.resyncs += b.tally.resyncs
		w.octets -= b.memorySize()
		if i < w.next {
			w.octetsInFlight -= w.sizeInFlight(b)
		}
		b.closeReceipts()
		w.history.add(b)
	}
	clear(w.pending[:n])
	w.pending = w.pending[n:]
	w.base += uint64(n)
	w.next = max(0, w.next-n)
	w.suspects = max(0, w.suspects-n)
	signal(w.room)
	signal(w.ready)
	return sum
}

// rewind makes the batch with this sequence number the next one to send.
func (w *window) rewind(sequence uint64) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if sequence < w.base || sequence > w.base+uint64(w.next) {
		return fmt.Errorf("the node asks for batch %d again, and only %d to %d are unacknowledged: %w", sequence, w.base, w.base+uint64(w.next)-1, errProtocol)
	}
	for _, b := range w.pending[int(sequence-w.base):w.next] {
		w.octetsInFlight -= w.sizeInFlight(b)
	}
	w.next = int(sequence - w.base)
	signal(w.ready)
	return nil
}

// lag returns the age of the oldest unacknowledged change, or 0 if there is none.
func (w *window) lag(now time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.pending) == 0 {
		return 0
	}
	return max(0, now.Sub(w.pending[0].taken))
}

// waiting returns the number of unacknowledged changes, and their memory size in octets.
func (w *window) waiting() (changes, octets int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, b := range w.pending {
		changes += b.tally.changes()
	}
	return changes + w.held.changes, w.octets
}

// awaitingAnswer reports whether the agent waits for the node: for an acknowledgement or, after the last one, for the end of the stream.
func (w *window) awaitingAnswer() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.next > 0 || (w.closed && len(w.pending) == 0)
}

// inFlight returns the number of batches that are sent and not yet acknowledged.
func (w *window) inFlight() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.next
}
