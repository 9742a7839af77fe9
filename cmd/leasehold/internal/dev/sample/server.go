package sample

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/leasehold/leasehold/feed"
)

const (
	pace             = 700 * time.Millisecond // time between two transactions of a server
	leaveOneIn       = 16                     // on average, one in this many clients leaves instead of renewing
	permanentClients = 4                      // this many clients of each link never leave, because examples ask for them
)

// server simulates a DHCP server, as a feed.Source. It flushes every change at once, so it needs no Look method.
type server struct {
	name    string
	ipv4    bool
	relays  []*relay
	clients []*client // in the order in which they take turns
	next    int
}

// addLink adds the link of a relay, and its clients, to the server.
func (s *server) addLink(r *relay, clients int) {
	s.relays = append(s.relays, r)
	for i := range clients {
		c := &client{relay: r, number: i}
		if i%leaveOneIn != leaveOneIn-1 {
			c.last = time.Now().Add(-rand.N(5 * time.Minute))
		}
		s.clients = append(s.clients, c)
	}
	rand.Shuffle(len(s.clients), func(i, j int) { s.clients[i], s.clients[j] = s.clients[j], s.clients[i] })
}

// Run sends a resync of all leases. Then one client after the other renews, leaves or comes back, until ctx ends.
func (s *server) Run(ctx context.Context, sink feed.Sink) error {
	if err := s.sendResync(ctx, sink); err != nil {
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
		if c.last.IsZero() || c.number < permanentClients || rand.N(leaveOneIn) > 0 {
			c.last = time.Now()
		} else {
			c.last = time.Time{}
		}
		if err := s.sendClient(ctx, sink, c); err != nil {
			return err
		}
		if err := sink.Flush(ctx); err != nil {
			return err
		}
	}
}

func (s *server) sendResync(ctx context.Context, sink feed.Sink) error {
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
		if err := s.sendClient(ctx, sink, c); err != nil {
			return err
		}
	}
	return sink.EndResync(ctx)
}

func (s *server) sendClient(ctx context.Context, sink feed.Sink, c *client) error {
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
