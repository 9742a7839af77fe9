package sample

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/leasehold/leasehold/feed"
)

// round is the time in which each client takes one turn. It is short, so that the nodes soon know when the clients renew.
const round = time.Minute

// server simulates a DHCP server, as a feed.Source. It flushes every change at once, so it needs no Look method.
type server struct {
	name    string
	ipv4    bool
	relays  []*relay
	clients []*client // in the order in which they take turns
	turns   int
}

// addLink adds the link of a relay, and its clients, to the server.
func (s *server) addLink(r *relay, clients int) {
	s.relays = append(s.relays, r)
	for i := range clients {
		s.clients = append(s.clients, &client{relay: r, number: i})
	}
	rand.Shuffle(len(s.clients), func(i, j int) { s.clients[i], s.clients[j] = s.clients[j], s.clients[i] })
	for i, c := range s.clients {
		c.takeTurn(0, time.Now().Add(time.Duration(i+1)*s.pace()-round))
	}
}

// pace returns the time between two turns.
func (s *server) pace() time.Duration { return round / time.Duration(len(s.clients)) }

// takeTurn renews or releases the client's lease. Each fourth client is away in each fourth round: too few for a finding. The first four of a
// link never leave, because examples ask for them.
func (c *client) takeTurn(rounds int, now time.Time) {
	if c.last = now; c.number >= 4 && (c.number+4*rounds)%16 == 15 {
		c.last = time.Time{}
	}
}

// Run sends a resync of all leases. Then one client after the other renews, leaves or comes back, until ctx ends.
func (s *server) Run(ctx context.Context, sink feed.Sink) error {
	if err := s.sendResync(ctx, sink); err != nil {
		return err
	}
	tick := time.NewTicker(s.pace())
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		c := s.clients[s.turns%len(s.clients)]
		c.takeTurn(s.turns/len(s.clients)+1, time.Now())
		s.turns++
		if err := s.sendClient(ctx, sink, c); err != nil {
			return err
		}
		if err := sink.Flush(ctx); err != nil {
			return err
		}
	}
}

func (s *server) sendResync(ctx context.Context, sink feed.Sink) error {
	if err := sink.BeginResync(ctx, feed.Statement{Links: true, All: true}); err != nil {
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
