package keatest

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Follow4 runs a server until the test ends.
func Follow4(t *testing.T, config kea.ServerConfig, sink *leasetest.Sink) *kea.Server {
	t.Helper()
	s, err := kea.NewServer(config)
	errtest.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx, sink) }()
	t.Cleanup(func() { cancel(); <-done })
	return s
}

// IdleListener stands for the listener where a test calls the handler itself.
type IdleListener struct{ net.Listener }

// LookAll asks for a look at all leases.
var LookAll = &ingestv1.Look{All: true}

// Proved repeats a look at all leases until one proves the time of its own call.
func Proved(t *testing.T, s *kea.Server) (p feed.Proof) {
	t.Helper()
	waittest.Until(t, "a proof", func() bool {
		asked := time.Now()
		p = s.Look(t.Context(), LookAll)
		return !p.Began.Before(asked)
	})
	return p
}

// RunServer runs a server against a sink that keeps what a cluster would, until the test ends.
func RunServer(t *testing.T, config kea.ServerConfig) *leasetest.Sink {
	t.Helper()
	s, err := kea.NewServer(config)
	errtest.Must(t, err)
	sink, ctx, done := leasetest.NewSink(time.Time{}), t.Context(), make(chan struct{})
	go func() { defer close(done); _ = s.Run(ctx, sink) }() // its error is the end of ctx
	t.Cleanup(func() { <-done })
	return sink
}

// Await waits until the sink has so many leases, and has had a statement of this memory, or of another one, since it was as before.
func Await(t *testing.T, sink *leasetest.Sink, before leasetest.Seen, leases int, same bool) leasetest.Seen {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := sink.Await(ctx, fmt.Sprintf("%d leases, same memory %v", leases, same), func(s leasetest.Seen) bool {
		return len(s.Leases) == leases && s.Resyncs > before.Resyncs+1 && (s.Begun.Memory == before.Begun.Memory) == same
	}); err != nil {
		t.Fatal(err)
	}
	return sink.Seen()
}
