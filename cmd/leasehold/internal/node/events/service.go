package events

import (
	"bytes"
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/forward"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/leaseevent"
	"github.com/leasehold/leasehold/internal/notready"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	maxReaders   = 32                     // how many readers may follow the events of one node at the same time
	pollInterval = 100 * time.Millisecond // how often a reader checks for new events. With polling, the writer need not wake readers
	maxStall     = 30 * time.Second       // how long a reader may block a send; a blocked send can keep an old view of the leases in memory
	messageSize  = 256 << 10              // a batch is sent at once when it reaches this many octets
)

// FromState is the position from which a reader gets the present state first.
const FromState = "0"

// Service is the gRPC services Events and EventKeeping of a node.
type Service struct {
	adminv1.UnimplementedEventsServer
	adminv1.UnimplementedEventKeepingServer
	Dialer   forward.Dialer
	Node     *cluster.Node
	Machine  *fsm.FSM
	Log      *leaseevent.Log
	Archives *Archives

	readers atomic.Int32
}

// Follow sends events until the caller leaves or stalls, or the node is no longer ready.
func (s *Service) Follow(r *adminv1.FollowRequest, stream grpc.ServerStreamingServer[adminv1.FollowResponse]) error {
	defer s.readers.Add(-1)
	if s.readers.Add(1) > maxReaders {
		return status.Errorf(codes.Unavailable, "this node already has %d readers of events, the most that it accepts", maxReaders)
	}
	f := &follower{Service: s, request: r, stream: stream, ring: &s.Log.Changes, stall: time.NewTimer(maxStall), batch: &adminv1.FollowResponse{}}
	if r.GetRenewals() {
		f.ring = &s.Log.All
	}
	ended := make(chan error, 1)
	go func() { ended <- f.run(stream.Context()) }() // only the end of the call interrupts a Send
	select {
	case err := <-ended:
		return err
	case <-f.stall.C:
		return status.Errorf(codes.Unavailable, "the reader has taken nothing for %v", maxStall)
	}
}

// follower sends events to one reader, which is one caller of Follow.
type follower struct {
	*Service
	request *adminv1.FollowRequest
	stream  grpc.ServerStreamingServer[adminv1.FollowResponse]
	ring    *leaseevent.Ring
	stall   *time.Timer

	at     leaseevent.Position
	batch  *adminv1.FollowResponse
	octets int // the size of batch
	sent   time.Time

	pools        *adminv1.Pools // as they were sent last, without the time
	poolsRead    time.Time
	linksChanged uint64
	servers      []server
}

func (f *follower) run(ctx context.Context) error {
	if err := f.seekStart(ctx); err != nil {
		return err
	}
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		complete, more := f.Machine.Clock(), true // read the clock first: all earlier events are already in the ring
		for more && f.octets < messageSize {
			events, ok := f.ring.After(f.at)
			if !ok {
				return status.Error(codes.Unavailable, "the reader is too far behind")
			}
			for i := range events {
				f.addIfWanted(&events[i])
			}
			more = len(events) > 0
		}
		if more {
			complete = f.at.Clock
		}
		if f.addPools(); f.octets > 0 || time.Since(f.sent) >= time.Second {
			if err := f.send(f.at.String(), max(complete, f.at.Clock)); err != nil {
				return err
			}
		}
		if more {
			continue
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (f *follower) requireReady() error {
	if reasons := f.Node.Reasons(); len(reasons) > 0 {
		return status.Error(codes.Unavailable, notready.Line(reasons))
	}
	return nil
}

// seekStart sets the position in the events at which the reader starts. It first sends all current leases if the reader asks for them, or if
// this node does not have the reader's position.
func (f *follower) seekStart(ctx context.Context) error {
	if err := f.requireReady(); err != nil {
		return err
	}
	if err := f.askToKeepEvents(ctx); err != nil {
		return status.Error(codes.Unavailable, "have the nodes keep events: "+status.Convert(err).Message())
	}
	read, err := f.Node.ReadIndex(ctx) // the reader may come from a node that is ahead of this one
	if err == nil {
		err = f.Machine.Wait(ctx, read.Index)
	}
	if err != nil {
		return status.Error(codes.Unavailable, "catch up with the leader: "+err.Error())
	}
	switch from := f.request.GetFrom(); from {
	case "":
		f.at = f.ring.Newest()
		return nil
	case FromState:
	default:
		if f.at, err = leaseevent.ParsePosition(from); err != nil {
			return status.Error(codes.InvalidArgument, err.Error())
		}
		if at, ok := f.Log.Resume(f.ring, f.at); ok {
			f.at = at
			return nil
		} else if f.request.GetResumeOnly() {
			return status.Error(codes.OutOfRange, "this node does not have the position")
		}
	}
	return f.sendState()
}

// sendState sends all current leases, from one view of the store. It sets the reader's position to the last event that this view includes.
func (f *follower) sendState() error {
	f.at = f.ring.Newest()
	view := f.Node.StaleView()
	defer view.Release()
	for more := true; more; {
		events, _ := f.ring.After(f.at) // run notices a lost position
		more = false
		for _, e := range events {
			if e.Index <= view.Index() {
				f.at, more = e.Position, true
			}
		}
	}
	now := int64(view.Clock())
	f.appendToBatch(&adminv1.LeaseEvent{Kind: adminv1.LeaseEvent_GAP, Position: FromState, TimeMs: now})
	for e := range view.AsEvents {
		if err := f.addStateEvent(&e, now); err != nil {
			return err
		}
	}
	for _, c := range f.Machine.Conflicts().Rows { // the state has only the IPv4 conflicts
		if c.Key.Prefix.Addr().Is4() || bytes.Equal(c.Lost.DUID, c.Won.DUID) {
			continue
		}
		if err := f.addStateEvent(&leaseevent.Event{Kind: leaseevent.Doubt, Reason: leaseevent.Conflict, Source: c.Lost.Source, Prefix: c.Key.Prefix,
			Delegated: c.Key.Delegated, DUID: c.Lost.DUID, Time: c.Lost.LastTransaction, Valid: c.Lost.Valid}, now); err != nil {
			return err
		}
	}
	f.appendToBatch(&adminv1.LeaseEvent{Kind: adminv1.LeaseEvent_GAP_END, Position: f.at.String(), TimeMs: now})
	return f.send(f.at.String(), view.Clock())
}

// addStateEvent adds an event that describes a current lease or doubt to the batch. It sends the batch when the batch is full.
func (f *follower) addStateEvent(e *leaseevent.Event, now int64) error {
	out := toWire(e)
	if out.Position, out.TimeMs = FromState, now; e.Kind == leaseevent.Begin {
		out.Kind = adminv1.LeaseEvent_PRESENT
	} else if !f.wants(e.Kind) {
		return nil
	}
	if f.appendToBatch(out); f.octets < messageSize {
		return nil
	}
	return f.send(FromState, 0)
}

func (f *follower) addIfWanted(e *leaseevent.Event) {
	if f.at = e.Position; !f.wants(e.Kind) {
		return
	}
	// Only a client that has set FollowRequest.doubts gets the reason KnownLine. Other clients get NewLine in its place.
	if e.Reason == leaseevent.KnownLine && !f.request.GetDoubts() {
		e.Reason = leaseevent.NewLine
	}
	f.appendToBatch(toWire(e))
}

func (f *follower) wants(kind leaseevent.Kind) bool {
	switch kind {
	case leaseevent.Proof:
		return f.request.GetProofs()
	case leaseevent.Doubt:
		return f.request.GetProofs() || f.request.GetDoubts()
	case leaseevent.Unseen:
		return f.request.GetDoubts()
	}
	return true
}

func (f *follower) appendToBatch(e *adminv1.LeaseEvent) {
	f.batch.Events, f.octets = append(f.batch.Events, e), f.octets+proto.Size(e)
}

func (f *follower) send(position string, complete binding.Time) error {
	if err := f.requireReady(); err != nil {
		return err
	}
	f.stall.Reset(maxStall)
	batch := f.batch
	batch.Position, batch.TimeMs = position, int64(complete)
	f.batch, f.octets, f.sent = &adminv1.FollowResponse{}, 0, time.Now()
	return f.stream.Send(batch)
}
