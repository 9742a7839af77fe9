package feed

import (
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
