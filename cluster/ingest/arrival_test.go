package ingest

import (
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// script is a feeder's half of a stream: what it has sent.
type script struct {
	grpc.ServerStream
	requests []*ingestv1.FeedRequest
}

// Recv is not for a script.
func (s *script) Recv() (*ingestv1.FeedRequest, error) { return nil, io.ErrClosedPipe }

// RecvMsg gives the next, and then the end.
func (s *script) RecvMsg(m any) error {
	if len(s.requests) == 0 {
		return io.EOF
	}
	b, err := proto.Marshal(s.requests[0])
	if err != nil {
		return err
	}
	s.requests = s.requests[1:]
	return proto.Unmarshal(b, m.(proto.Message))
}

// Send is not for a script.
func (s *script) Send(*ingestv1.FeedResponse) error { return io.ErrClosedPipe }

// TestBatchesAreTakenWhileNoneIsProposed: a log that stands still holds up no batch on its way here, where nobody would know how
// long it waits: it is taken, and while it waits to be proposed the ages in it go on. So it is with many sessions that share the room, too.
func TestBatchesAreTakenWhileNoneIsProposed(t *testing.T) {
	for _, others := range []int64{0, 1000} {
		t.Run(fmt.Sprintf("%d other sessions", others), func(t *testing.T) { takeWhileNoneIsProposed(t, others) })
	}
}

func takeWhileNoneIsProposed(t *testing.T, others int64) {
	n, s, _ := lonely(t)
	s.open.Add(others)
	stream := &script{}
	for i := range ingestv1.MaxBatchesInFlight {
		stream.requests = append(stream.requests, &ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Batch{Batch: &ingestv1.Batch{
			Sequence: uint64(i + 1), HeldMs: 500, Content: &ingestv1.Batch_Changes{Changes: &ingestv1.Changes{Changes: leases(i, 1)}}}}})
	}
	stream.requests[1].GetBatch().Content = &ingestv1.Batch_ResyncEnd{ResyncEnd: &ingestv1.ResyncEnd{}} // it waits for the batch before it
	l := newLocalSession(s, stream, fsm.Session{Source: "kea", Epoch: 1, Sequence: 1}, "")
	l.transit.hello = time.Now().Add(-50 * time.Second)
	stream.requests[0].SentMs = 10_000
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := l.receive(ctx); err != nil || len(l.arrivals) != ingestv1.MaxBatchesInFlight {
		t.Fatalf("%v; %d of %d batches are taken", err, len(l.arrivals), ingestv1.MaxBatchesInFlight)
	}
	if count, _ := n.proposals(); count != 0 {
		t.Fatalf("%d proposals", count)
	}
	a := <-l.arrivals
	entry, err := l.entry(a.batch, a.sent.Add(-time.Minute))
	errtest.Must(t, err)
	const clock = 10_000_000
	got, _ := applied(t, entry, clock)
	const age = 60_000 + 40_000 + 500 + 1000 // in the queue, on the way, at the feeder, in the batch
	if late := clock - age - int64(got.LastTransaction); late < 0 || late > patience.Milliseconds() {
		t.Errorf("last transaction at %d, %d ms before %d, want %d", got.LastTransaction, clock-int64(got.LastTransaction), clock, age)
	}
}
