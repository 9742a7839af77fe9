package ingest

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// pendingBatch is a batch that was proposed and is not acknowledged yet.
type pendingBatch struct {
	sequence uint64
	octets   int64
	sweep    bool   // whether it is the end of a resync
	before   uint64 // at the end of a resync: how many bindings the source had before the sweep
	recent   bool   // see progress.applied
	pending  *cluster.Pending
}

// acknowledge waits until the feeder's batches are applied, in order, and acknowledges them, until no more come. One acknowledgement
// covers all batches that are done by then.
func (l *localSession) acknowledge(ctx context.Context) error {
	reassure := time.NewTicker(l.service.patience)
	defer reassure.Stop()
	for {
		f, more, err := l.next(ctx, reassure.C)
		if err != nil {
			return err
		}
		if !more {
			return l.sendAck()
		}
		if !f.done() {
			if err := l.sendAck(); err != nil {
				return err
			}
		}
		if err := l.recordResult(ctx, f); err != nil {
			return err
		}
	}
}

// next returns the next batch in flight. Before it blocks, it sends the pending acknowledgement. It also sends the requests for a look,
// because only one goroutine may send on the stream.
func (l *localSession) next(ctx context.Context, reassure <-chan time.Time) (f pendingBatch, more bool, err error) {
	for {
		if err := l.sendLook(); err != nil {
			return f, false, err
		}
		select {
		case f, more = <-l.flights:
			return f, more, nil
		default:
		}
		if err := l.sendAck(); err != nil {
			return f, false, err
		}
		select {
		case f, more = <-l.flights:
			return f, more, nil
		case <-l.looks.due:
		case <-reassure:
			l.reassure()
		case <-ctx.Done():
			return f, false, context.Cause(ctx)
		}
	}
}

func (f *pendingBatch) done() bool {
	select {
	case <-f.pending.Done():
		return true
	default:
		return false
	}
}

// recordResult waits until a batch is applied, and adds its result to the next acknowledgement.
func (l *localSession) recordResult(ctx context.Context, f pendingBatch) error {
	result, err := f.pending.Wait(ctx)
	l.taken.Add(-f.octets)
	l.room.Release(f.octets)
	l.waited = false
	l.progress.unsettled.Add(-1)
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("batch %d: %w", f.sequence, context.Cause(ctx))
	case err != nil:
		return fmt.Errorf("batch %d: %w", f.sequence, err)
	case result.Err != nil:
		return status.Errorf(codes.ResourceExhausted, "batch %d: %v", f.sequence, result.Err)
	case result.UnknownEpoch:
		return fmt.Errorf("batch %d: %w", f.sequence, l.unknown())
	case result.Expected != 0:
		return l.rewind(result.Expected)
	}
	l.rewound = false
	l.progress.applied(f.sequence, f.recent)
	var swept uint64
	if f.sweep {
		l.ignored.Store(result.Superseded)
		if swept, err = l.sweep(ctx, f); err != nil {
			return err
		}
		l.stated()
	}
	if l.ack == nil {
		l.ack = &ingestv1.Ack{Counts: &ingestv1.Counts{}}
	}
	l.ack.Sequence, l.ack.Index = max(l.ack.Sequence, f.sequence), result.Index
	c := l.ack.Counts
	c.Changed += result.Counts.Changed
	c.Unchanged += result.Counts.Unchanged
	c.Ignored += result.Counts.Ignored
	c.Swept += result.Counts.Swept + swept
	return nil
}

// sweep waits until the bindings that the feeder's resync lacked are removed, even if the end of the resync was sent twice. It returns by how
// many bindings the source has shrunk, which is the number removed unless other changes of the source arrived meanwhile.
func (l *localSession) sweep(ctx context.Context, f pendingBatch) (swept uint64, err error) {
	if err := l.sendAck(); err != nil {
		return 0, err
	}
	after, err := l.service.awaitSweep(ctx, l.session.Source)
	if err != nil {
		return 0, fmt.Errorf("batch %d: wait until the leases that the resync lacks are removed: %w", f.sequence, err)
	}
	return f.before - min(f.before, after.Bindings), nil
}

// rewind asks the feeder, once, to send again from the batch that was expected.
func (l *localSession) rewind(expected uint64) error {
	if l.rewound {
		return nil
	}
	if err := l.sendAck(); err != nil {
		return err
	}
	l.rewound = true
	l.service.metrics.rewinds.Inc()
	r := &ingestv1.FeedResponse_Rewind{Rewind: &ingestv1.Rewind{NextSequence: expected}}
	return l.stream.Send(&ingestv1.FeedResponse{Response: r})
}

// sendAck sends the pending acknowledgement, if there is one.
func (l *localSession) sendAck() error {
	if l.ack == nil {
		return nil
	}
	r := &ingestv1.FeedResponse_Ack{Ack: l.ack}
	l.ackedSequence, l.ackedIndex = l.ack.Sequence, l.ack.Index
	l.ack = nil
	l.service.metrics.acks.Inc()
	return l.stream.Send(&ingestv1.FeedResponse{Response: r})
}
