package node

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/rpc"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	peerv1 "github.com/leasehold/leasehold/proto/peer/v1"
)

// diskGuard refuses and ends gRPC calls while the node's disk has stalled, so that their callers try the next node.
type diskGuard struct {
	access rpc.Guard
	node   *cluster.Node
}

// Unary implements rpc.Guard.
func (g diskGuard) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (out any, err error) {
	err = g.run(ctx, info.FullMethod, func(ctx context.Context) (err error) {
		out, err = g.access.Unary(ctx, req, info, next)
		return err
	})
	return out, err
}

// Stream implements rpc.Guard.
func (g diskGuard) Stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	return g.run(stream.Context(), info.FullMethod, func(ctx context.Context) error {
		return g.access.Stream(srv, guardedStream{stream, ctx}, info, next)
	})
}

type guardedStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context returns the call's context, which also ends when the disk stalls.
func (s guardedStream) Context() context.Context { return s.ctx }

// ignoresDisk reports whether a method is served even while the disk has stalled. These are the methods that show the stall to operators,
// and the calls between nodes, which have short timeouts.
func ignoresDisk(method string) bool {
	switch service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/"); service {
	case peerv1.Peer_ServiceDesc.ServiceName, ingestv1.Proofs_ServiceDesc.ServiceName, adminv1.Monitor_ServiceDesc.ServiceName:
		return true
	default:
		return method == adminv1.Admin_Status_FullMethodName || strings.HasPrefix(service, "grpc.")
	}
}

func (g diskGuard) run(ctx context.Context, method string, call func(context.Context) error) error {
	if ignoresDisk(method) {
		return call(ctx)
	}
	changed := g.node.ReadinessChanged()
	stall := g.node.DiskStalled()
	if stall != nil {
		return fmt.Errorf("%w: %w", cluster.ErrBusy, stall)
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		defer cancel()
		for stall == nil {
			select {
			case <-changed:
				changed, stall = g.node.ReadinessChanged(), g.node.DiskStalled()
			case <-ctx.Done():
				return
			}
		}
	})
	err := call(ctx)
	cancel()
	if watching.Wait(); err != nil && stall != nil {
		return fmt.Errorf("%w: %w", cluster.ErrUnknown, stall)
	}
	return err
}
