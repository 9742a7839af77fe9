package feed

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc/mem"

	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// After an outage an agent has thousands of small batches. One that the node does not read at once arrives with ages that are too low.
func TestNoMoreBatchesAreSentThanANodeReads(t *testing.T) {
	w := newWindow(16 << 20)
	for range 2 * ingestv1.MaxBatchesInFlight {
		errtest.Must(t, w.push(t.Context(), &batch{body: mem.SliceBuffer("small")}))
	}
	send := func() (batches int) {
		for b, _ := w.take(); b != nil; b, _ = w.take() {
			batches++
		}
		return batches
	}
	_, err := w.resume(0, 4<<20)
	errtest.Must(t, err)
	if got := send(); got != ingestv1.MaxBatchesInFlight {
		t.Errorf("%d batches are sent, want %d", got, ingestv1.MaxBatchesInFlight)
	}
	_, err = w.acknowledge(10)
	errtest.Must(t, err)
	if got := send(); got != 10 {
		t.Errorf("%d batches are sent after 10 were acknowledged", got)
	}
}

// A resync that is requested during an outage cancels the source while it waits for room.
func TestCanceledSourceLosesNoChanges(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	w := newWindow(1)
	errtest.Must(t, w.push(ctx, &batch{content: resyncBegin, body: mem.SliceBuffer("a")}))
	for _, b := range []*batch{{content: resyncEnd, body: mem.SliceBuffer("b")}, {content: changes, body: mem.SliceBuffer("c")}} {
		if err := w.push(ctx, b); !errors.Is(err, context.Canceled) {
			t.Errorf("push into a full window: %v", err)
		}
	}
	if len(w.pending) != 2 || w.pending[1].content != changes {
		t.Errorf("the window has %d batches, want the first and the changes", len(w.pending))
	}
}
