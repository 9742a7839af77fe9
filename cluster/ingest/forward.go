package ingest

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/leasehold/leasehold/cluster"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// forward forwards a feeder's session to the leader, and the leader's answers to the feeder.
func (s *Service) forward(ctx context.Context, stream ingestv1.Ingest_FeedServer, hello *ingestv1.Hello, leader string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	up, welcome, err := s.openLeaderSession(ctx, hello, leader)
	if err != nil {
		return fmt.Errorf("forward the session to %s: %w", leader, err)
	}
	if err := stream.Send(welcome); err != nil {
		return err
	}
	s.metrics.forwarded.Inc()
	// The receiving half of the feeder's stream ends with the call, so its goroutine may outlive this function by a moment.
	go func() { cancel(forwardBatches(stream, up)) }()
	return forwardAnswers(ctx, up, stream)
}

// openLeaderSession opens a session with the leader for a feeder, and returns the leader's Welcome. If the leader is unreachable or
// unavailable, the error is a notStartedError, so the caller may retry. If the leader refuses the session, the error is final.
func (s *Service) openLeaderSession(ctx context.Context, hello *ingestv1.Hello, leader string) (ingestv1.Ingest_FeedClient, *ingestv1.FeedResponse, error) {
	conn, err := s.dialer.Conn(leader)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", cluster.ErrNoLeader, err)
	}
	up, err := ingestv1.NewIngestClient(conn).Feed(ctx, grpc.ForceCodecV2(forwardCodec{encoding.GetCodecV2(proto.Name)}))
	if err == nil {
		greeting := &ingestv1.Hello{Source: hello.GetSource(), Epoch: hello.GetEpoch(), Instance: hello.GetInstance(), Family: hello.GetFamily(), Forwarded: true,
			Looks: hello.GetLooks(), Server: hello.GetServer(), Servers: hello.GetServers()}
		// If the stream is broken, Recv returns the reason.
		_ = up.Send(&ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Hello{Hello: greeting}})
		var welcome *ingestv1.FeedResponse
		if welcome, err = up.Recv(); err == nil {
			return up, welcome, nil
		}
	}
	switch {
	case errors.Is(err, io.EOF):
		return nil, nil, notStartedError{fmt.Errorf("%w: it ended the session", cluster.ErrNotLeader)}
	case ctx.Err() != nil: // another leads by now, or the feeder is gone
		return nil, nil, notStartedError{context.Cause(ctx)}
	case status.Code(err) == codes.Unavailable:
		return nil, nil, notStartedError{err}
	}
	return nil, nil, err
}

// forwardCodec is gRPC's protobuf codec, but sends a feeder's batch without copying it: such a message has only unknown fields.
type forwardCodec struct{ encoding.CodecV2 }

// Marshal returns the octets of a forwarded batch without copying them, which is safe because they are never modified.
func (c forwardCodec) Marshal(v any) (mem.BufferSlice, error) {
	if batch, ok := v.(*emptypb.Empty); ok {
		return mem.BufferSlice{mem.SliceBuffer(batch.ProtoReflect().GetUnknown())}, nil
	}
	return c.CodecV2.Marshal(v)
}

// forwardBatches forwards the feeder's batches to the leader, and returns nil when the feeder has closed its side. Each batch is read as a
// message with only unknown fields, so its octets are forwarded unchanged. The leader checks them.
func forwardBatches(stream ingestv1.Ingest_FeedServer, up ingestv1.Ingest_FeedClient) error {
	for {
		batch := new(emptypb.Empty)
		err := stream.RecvMsg(batch)
		if errors.Is(err, io.EOF) {
			if err := up.CloseSend(); err != nil {
				return fmt.Errorf("close the forwarded session: %w", err)
			}
			<-up.Context().Done()
			return nil
		}
		if err != nil {
			return err
		}
		if err := up.SendMsg(batch); err != nil {
			if errors.Is(err, io.EOF) {
				<-up.Context().Done() // forwardAnswers receives the reason
				return nil
			}
			return fmt.Errorf("forward a batch: %w", err)
		}
	}
}

// forwardAnswers hands the leader's answers to the feeder until the session ends.
func forwardAnswers(ctx context.Context, up ingestv1.Ingest_FeedClient, stream ingestv1.Ingest_FeedServer) error {
	for {
		r, err := up.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil && ctx.Err() != nil && context.Cause(ctx) != context.Canceled:
			return context.Cause(ctx)
		case err != nil:
			return err
		}
		if err := stream.Send(r); err != nil {
			return err
		}
	}
}
