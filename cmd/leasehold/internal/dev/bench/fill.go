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

// leases are the first n generated leases of the measured cluster.
func (m *benchRun) leases(n int) (*synthetic.Source, error) {
	return synthetic.New(synthetic.Config{Leases: n, Relays: m.Relays, Seed: 1, Valid: 86400, Preferred: 43200})
}

// agent makes a feeder of the measured cluster.
func (m *benchRun) agent(name string, source feed.Source) (*feed.Agent, error) {
	return feed.New(feed.Config{Source: name, Cluster: m.cluster.GRPC(), Logger: slog.New(slog.DiscardHandler),
		DialOptions: []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())}}, source)
}

// feed feeds the measured cluster what a source states and returns how long that took.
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

// fill brings the measured cluster to n generated leases, if it has fewer.
func (m *benchRun) fill(n int) error {
	_, err := m.fillTimed(n)
	return err
}

// fillTimed is fill, and tells how long it took to feed what was missing.
func (m *benchRun) fillTimed(n int) (time.Duration, error) {
	if m.filled >= n {
		return 0, nil
	}
	all, err := m.leases(n)
	if err != nil {
		return 0, err
	}
	p := &part{source: all, from: m.filled}
	if _, err := m.feed(m.ctx, "ladder", p); err != nil {
		return 0, err
	}
	took := time.Since(p.begun)
	m.Say("%d bindings are there", n)
	m.filled = n
	return took, nil
}

// part states generated leases as single changes, as a server does whose clients come and renew, and not as a whole statement, which
// would end what it lacks.
type part struct {
	source *synthetic.Source
	from   int       // how many leases to leave out at the beginning
	to     int       // after how many to leave out the rest; 0: none
	begun  time.Time // when the first was stated
}

// Run states the part's leases to a sink, for the benchmark.
func (p *part) Run(ctx context.Context, sink feed.Sink) error {
	return p.source.Run(ctx, &partSink{Sink: sink, part: p})
}

type partSink struct {
	feed.Sink
	part *part
	seen int
}

// Expect does nothing: nobody watches the benchmark's feeder.
func (s *partSink) Expect(int64) {}

// BeginResync does nothing: a part of the benchmark's leases is no whole statement.
func (s *partSink) BeginResync(context.Context, bool) error { return nil }

// EndResync sends what is left of the benchmark's leases.
func (s *partSink) EndResync(ctx context.Context) error { return s.Flush(ctx) }

// Change states a lease of the benchmark, unless it is to be left out.
func (s *partSink) Change(ctx context.Context, c *ingestv1.Change) error {
	if s.seen++; s.seen <= s.part.from || s.part.to > 0 && s.seen > s.part.to {
		return nil
	}
	if s.part.begun.IsZero() {
		s.part.begun = time.Now()
	}
	return s.Sink.Change(ctx, c)
}
