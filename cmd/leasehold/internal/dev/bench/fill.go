package bench

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/synthetic"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// leases returns a source of the first n generated leases.
func (m *benchRun) leases(n int) (*synthetic.Source, error) {
	return synthetic.New(synthetic.Config{Leases: n, Relays: m.Relays, Seed: 1, Valid: 86400, Preferred: 43200})
}

// agent returns an agent that sends the leases of source to the measured cluster.
func (m *benchRun) agent(name string, source feed.Source) (*feed.Agent, error) {
	return feed.New(m.feedConfig(name), source)
}

func (m *benchRun) feedConfig(name string) feed.Config {
	nodes := m.cluster.GRPC()
	nodes[0], nodes[m.led.leader] = nodes[m.led.leader], nodes[0] // a follower passes the leases on, which would cost some runs 5 % more
	return feed.Config{Source: name, Cluster: nodes, Logger: slog.New(slog.DiscardHandler),
		DialOptions: []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())}}
}

// feed sends the leases of a source to the cluster, and returns how long that took.
func (m *benchRun) feed(ctx context.Context, name string, source feed.Source) (time.Duration, error) {
	agent, err := m.agent(name, source)
	if err != nil {
		return 0, err
	}
	begin := time.Now()
	if err := agent.Run(ctx); err != nil {
		return 0, fmt.Errorf("feed %s: %w", name, err)
	}
	return time.Since(begin), nil
}

// fill feeds generated leases until the measured cluster has at least n of them.
func (m *benchRun) fill(n int) error {
	_, err := m.fillTimed(n)
	return err
}

// fillTimed is like fill, but also returns how long it took to feed the missing leases.
func (m *benchRun) fillTimed(n int) (time.Duration, error) {
	if m.filled >= n {
		return 0, nil
	}
	all, err := m.leases(n)
	if err != nil {
		return 0, err
	}
	p := &leaseRange{source: all, from: m.filled}
	if _, err := m.feed(m.ctx, "ladder", p); err != nil {
		return 0, err
	}
	took := time.Since(p.begun)
	m.Say("%d bindings are there", n)
	m.filled = n
	return took, nil
}

// leaseRange sends a range of the generated leases as single changes, like a server whose clients arrive and renew. It sends no resync,
// because a resync would end the leases outside the range.
type leaseRange struct {
	source *synthetic.Source
	from   int       // number of leases to skip at the beginning
	to     int       // index at which to stop; 0 means no limit
	begun  time.Time // when the first lease was sent
}

// Run sends the leases of the range.
func (p *leaseRange) Run(ctx context.Context, sink feed.Sink) error {
	return p.source.Run(ctx, &rangeSink{Sink: sink, part: p})
}

type rangeSink struct {
	feed.Sink
	part *leaseRange
	seen int
}

// Expect does nothing, because the benchmark's feeder shows no progress.
func (s *rangeSink) Expect(int64) {}

// BeginResync does nothing, because a range of leases is not a resync.
func (s *rangeSink) BeginResync(context.Context, feed.Statement) error { return nil }

// EndResync sends what is left of the benchmark's leases.
func (s *rangeSink) EndResync(ctx context.Context) error { return s.Flush(ctx) }

// Change sends a lease if it is in the range.
func (s *rangeSink) Change(ctx context.Context, c *ingestv1.Change) error {
	if s.seen++; s.seen <= s.part.from || s.part.to > 0 && s.seen > s.part.to {
		return nil
	}
	if s.part.begun.IsZero() {
		s.part.begun = time.Now()
	}
	return s.Sink.Change(ctx, c)
}
