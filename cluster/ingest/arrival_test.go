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
	"github.com/leasehold/leasehold/fsm/binding"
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

// The agent's clock is set back just after a grant, and the cluster is out of reach for two minutes.
func TestHeldChangeIsNotNewAlthoughItsAgeIsNegative(t *testing.T) {
	const held = 2 * time.Minute
	begin, end := resyncBegin(1), resyncEnd(2)
	for name, tc := range map[string]struct {
		before     []*ingestv1.Batch
		reconnects bool
		stamp      time.Duration // from now
		wantAge    time.Duration
	}{
		"a change":                        {[]*ingestv1.Batch{begin, end}, false, -held, held},
		"a change in a new session":       {[]*ingestv1.Batch{begin, end}, true, -held, held},
		"a stamp in the future":           {[]*ingestv1.Batch{begin, end}, true, time.Hour, 0},
		"a listed lease":                  {[]*ingestv1.Batch{begin}, false, -held, 0},
		"a listed lease in a new session": {[]*ingestv1.Batch{begin}, true, -held, 0},
	} {
		t.Run(name, func(t *testing.T) {
			n, _, addr := lonely(t)
			f := call(t, addr, "kea", 1)
			f.welcome()
			for _, b := range tc.before {
				f.batch(b)
			}
			last := uint64(len(tc.before))
			f.acked(last)
			if tc.reconnects {
				f.hangUp()
				f = call(t, addr, "kea", 1)
				f.welcome()
			}
			l := lease(1)
			l.AgeMs, l.Stamp = -600_000, uint32((n.Now()+binding.Time(tc.stamp.Milliseconds()))/1000)
			changes := &ingestv1.Changes{Changes: []*ingestv1.Change{upsert(l)}}
			f.batch(&ingestv1.Batch{Sequence: last + 1, HeldMs: uint32(held.Milliseconds()), Content: &ingestv1.Batch_Changes{Changes: changes}})
			f.acked(last + 1)
			v := n.state.View()
			defer v.Release()
			var c binding.Client
			if !v.Select(binding.Query{}).Next(&c) {
				t.Fatal("the lease is not stored")
			}
			if age := v.Clock().Sub(c.Entries[0].LastTransaction); age.Round(held) != tc.wantAge {
				t.Errorf("the lease is %v old, want %v", age, tc.wantAge)
			}
		})
	}
}
