package clitest

import (
	"errors"
	"io"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cluster/mtls"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// IngestServer simulates a node's ingest service. It acknowledges every batch, and keeps none.
type IngestServer struct {
	ingestv1.UnimplementedIngestServer
	Fed chan string // receives the sender of each batch: "feeder kea-a", or "" without TLS

	Agents atomic.Int64 // counts the sessions of agents, and not those of commands that feed once
}

// Feed implements the service of proto/ingest/v1.
func (s *IngestServer) Feed(stream ingestv1.Ingest_FeedServer) error {
	who := ""
	if c := mtls.FromContext(stream.Context()); c != nil {
		if i, ok := c.Identity(); ok {
			who = i.String()
		}
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if ingestv1.OfAgent(first.GetHello().GetEpoch()) {
		s.Agents.Add(1)
	}
	if err := stream.Send(&ingestv1.FeedResponse{Response: &ingestv1.FeedResponse_Welcome{Welcome: &ingestv1.Welcome{MaxBytesInFlight: 1 << 20}}}); err != nil {
		return err
	}
	for {
		r, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case r.GetBatch() == nil:
			continue
		}
		select {
		case s.Fed <- who:
		default: // the channel is full or nil, so nobody needs this value
		}
		ack := &ingestv1.Ack{Sequence: r.GetBatch().GetSequence(), Counts: &ingestv1.Counts{}}
		if err := stream.Send(&ingestv1.FeedResponse{Response: &ingestv1.FeedResponse_Ack{Ack: ack}}); err != nil {
			return err
		}
	}
}

// Start serves on loopback until the test ends, and returns the address.
func (s *IngestServer) Start(t testing.TB, options ...grpc.ServerOption) string {
	t.Helper()
	server := grpc.NewServer(options...)
	ingestv1.RegisterIngestServer(server, s)
	return serve(t, server)
}
