package clitest

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// StatusServer is a simulated node. Its fields say how it answers Status, Sources, ListBindings and SaveSnapshot; all other calls fail.
type StatusServer struct {
	adminv1.UnimplementedAdminServer
	Leader string   // the name of the leader, which is the only node; empty: there is none
	Hang   bool     // Status does not answer before the caller gives up
	Fed    []string // the names of sources

	AgentsMissing string // why Sources could not ask the leader; empty: it could
	SaveError     error  // the error that SaveSnapshot returns

	WallOffset time.Duration // offset of the node's clock

	Bindings []*adminv1.Binding // sent in this order
	Breaks   error              // the error that ListBindings returns after the last binding
}

// ListBindings returns Bindings in messages of 512, and then Breaks.
func (s *StatusServer) ListBindings(_ *adminv1.ListBindingsRequest, stream adminv1.Admin_ListBindingsServer) error {
	for some := range slices.Chunk(s.Bindings, 512) {
		if err := stream.Send(&adminv1.ListBindingsResponse{Bindings: some}); err != nil {
			return err
		}
	}
	return s.Breaks
}

// SaveSnapshot sends nothing, and returns SaveError.
func (s *StatusServer) SaveSnapshot(*adminv1.SaveSnapshotRequest, adminv1.Admin_SaveSnapshotServer) error {
	return s.SaveError
}

// Sources returns the sources in Fed.
func (s *StatusServer) Sources(context.Context, *adminv1.SourcesRequest) (*adminv1.SourcesResponse, error) {
	r := &adminv1.SourcesResponse{AgentsMissing: s.AgentsMissing}
	for _, name := range s.Fed {
		r.Sources = append(r.Sources, &adminv1.Source{Name: name})
	}
	return r, nil
}

// Status answers a command under test as the fields of the server say.
func (s *StatusServer) Status(ctx context.Context, _ *adminv1.StatusRequest) (*adminv1.StatusResponse, error) {
	if s.Hang {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	r := &adminv1.StatusResponse{Leader: s.Leader}
	if s.Leader != "" {
		r.Nodes = []*adminv1.NodeStatus{{Name: s.Leader, WallOffsetMs: s.WallOffset.Milliseconds()}}
	}
	return r, nil
}

// Start serves on loopback until the test ends, and returns the address.
func (s *StatusServer) Start(t testing.TB, options ...grpc.ServerOption) string {
	t.Helper()
	server := grpc.NewServer(options...)
	adminv1.RegisterAdminServer(server, s)
	return serve(t, server)
}

// serve serves on loopback until the test ends, and returns the address.
func serve(t testing.TB, server *grpc.Server) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	done := make(chan error, 1)
	go func() { done <- server.Serve(l) }()
	t.Cleanup(func() {
		server.Stop()
		if err := <-done; err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			t.Errorf("serve: %v", err)
		}
	})
	return l.Addr().String()
}
