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

// IngestServer stands for a node that is fed: it acknowledges every batch, and keeps none.
type IngestServer struct {
	ingestv1.UnimplementedIngestServer
	Fed chan string // is told, at each batch, who has sent it: "feeder kea-a", or "" in clear text

	Agents atomic.Int64 // counts the sessions of feeders that the cluster would miss: all but commands
}

// Feed is the contract of proto/ingest/v1.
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
		default: // who waits has been told enough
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
