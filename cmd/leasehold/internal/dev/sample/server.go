package sample

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/leasehold/leasehold/feed"
)

const (
	pace      = 700 * time.Millisecond // between two clients of a server
	oneInAway = 16                     // so many clients renew for one that goes
	staying   = 4                      // the first clients of a link never go: examples ask for them
)

// server is a DHCP server, as a feed.Source. It has no leases but those that it has flushed, so it needs no method Look.
type server struct {
	name    string
	ipv4    bool
	relays  []*relay
	clients []*client // in the order in which they take turns
	next    int
}

// serve gives the server the link of a relay, with its clients.
func (s *server) serve(r *relay, clients int) {
	s.relays = append(s.relays, r)
	for i := range clients {
		c := &client{relay: r, number: i}
		if i%oneInAway != oneInAway-1 {
			c.last = time.Now().Add(-rand.N(5 * time.Minute))
		}
		s.clients = append(s.clients, c)
	}
	rand.Shuffle(len(s.clients), func(i, j int) { s.clients[i], s.clients[j] = s.clients[j], s.clients[i] })
}

// Run states all leases. Then one client after the other renews, goes or comes back, until ctx ends.
func (s *server) Run(ctx context.Context, sink feed.Sink) error {
	if err := s.stateAll(ctx, sink); err != nil {
		return err
	}
	tick := time.NewTicker(pace)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		c := s.clients[s.next]
		s.next = (s.next + 1) % len(s.clients)
		if c.last.IsZero() || c.number < staying || rand.N(oneInAway) > 0 {
			c.last = time.Now()
		} else {
			c.last = time.Time{}
		}
		if err := s.state(ctx, sink, c); err != nil {
			return err
		}
		if err := sink.Flush(ctx); err != nil {
			return err
		}
	}
}

func (s *server) stateAll(ctx context.Context, sink feed.Sink) error {
	if err := feed.BeginStatement(ctx, sink, feed.Statement{Links: true, All: true}); err != nil {
		return err
	}
	for _, r := range s.relays {
		if err := sink.Change(ctx, feed.DefineLink(r.link(s.ipv4))); err != nil {
			return err
		}
	}
	for _, c := range s.clients {
		if c.last.IsZero() {
			continue
		}
		if err := s.state(ctx, sink, c); err != nil {
			return err
		}
	}
	return sink.EndResync(ctx)
}

func (s *server) state(ctx context.Context, sink feed.Sink, c *client) error {
	changes := c.changes
	if s.ipv4 {
		changes = c.changes4
	}
	for _, change := range changes(sink.Now()) {
		if err := sink.Change(ctx, change); err != nil {
			return err
		}
	}
	return nil
}
