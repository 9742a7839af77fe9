package replica

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/routine"
)

// Requests counts the requests to Raft that it has not answered yet. A Raft that shuts down drops what is in its queues, and the callers would wait
// forever. So a node that is stopping makes no new requests, and shuts Raft down when all are answered.
type Requests struct {
	open atomic.Int64
	none *routine.Signal // signalled when open becomes 0
}

func newRequests() *Requests { return &Requests{none: routine.NewSignal()} }

// Begin counts a request to Raft. The caller must check afterwards whether the node is stopping: then either the caller sees that, or the node waits
// for the answer.
func (q *Requests) Begin() { q.open.Add(1) }

// End notes that Raft has answered, or that the request was not made.
func (q *Requests) End() {
	if q.open.Add(-1) == 0 {
		q.none.Notify()
	}
}

// answered waits until Raft has answered all requests.
func (q *Requests) answered(ctx context.Context) error {
	for {
		changed := q.none.Next()
		open := q.Open()
		if open == 0 {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("raft has not answered %d requests: %w", open, context.Cause(ctx))
		}
	}
}

// Open returns how many requests Raft has not answered.
func (q *Requests) Open() int64 { return q.open.Load() }

// Requests returns the count of open requests, for a caller that cannot use Ask because it does not wait for the answer.
func (rep *Replica) Requests() *Requests { return rep.requests }

// Ask makes a request that goes through one of Raft's queues, and waits for the answer. If ctx ends first, it returns ctx's error, and the outcome is
// unknown. If the node is stopping, it returns raft.ErrNotLeader.
func (rep *Replica) Ask(ctx context.Context, request func(*raft.Raft) raft.Future) error {
	rep.requests.Begin()
	if rep.stopping.Load() {
		rep.requests.End()
		return fmt.Errorf("the node is stopping: %w", raft.ErrNotLeader)
	}
	f := request(rep.raft.Load()) // here, so that questions of one goroutine stay in order even if it gives up waiting
	return routine.Await(ctx, func() error {
		defer rep.requests.End()
		return f.Error()
	})
}

// ProposalError turns the error of a Raft future into one that says whether the proposal can be in the log.
func ProposalError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("%w: %w", contract.ErrNotLeader, err)
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w: %w", contract.ErrBusy, err)
	}
	return fmt.Errorf("%w: %w", contract.ErrUnknown, err)
}
