package leasehold

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// news holds the lease changes of one reply.
type news struct {
	changes []*ingestv1.Change
	at      time.Time
	receipt chan (<-chan struct{}) // receives a channel that is closed when the cluster acknowledges the changes
}

// source is a feed.Source for the changes that the handler reports. It remembers the changes that it has sent, to send them again
// when the cluster has lost the session. It never sends a resync: coredhcp forgets its leases at a restart, but the clients keep
// them, so the cluster should keep them until they expire.
type source struct {
	news  chan *news
	known map[string]*ingestv1.Change // the latest change of each lease, by keyOf
	at    map[string]time.Time        // when each change in known happened
	limit int                         // forget runs when known has more entries than this
}

// Run sends all remembered leases to the cluster, and then sends each new change until ctx ends.
func (s *source) Run(ctx context.Context, sink feed.Sink) error {
	sink.Expect(-1)
	for key := range s.known {
		if err := s.state(ctx, sink, key); err != nil {
			return err
		}
	}
	if err := sink.Flush(ctx); err != nil {
		return err
	}
	var waiting []*news
	for {
		select {
		case n := <-s.news:
			if err := s.take(ctx, sink, n); err != nil {
				return err
			}
			waiting = append(waiting, n)
			continue
		default: // the queue is empty: send the batch
			receipt, err := sink.Receipt(ctx)
			if err != nil {
				return err
			}
			for _, w := range waiting {
				w.receipt <- receipt
			}
			waiting = nil
		}
		select {
		case n := <-s.news:
			if err := s.take(ctx, sink, n); err != nil {
				return err
			}
			waiting = append(waiting, n)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// take remembers the changes in n, and sends them.
func (s *source) take(ctx context.Context, sink feed.Sink, n *news) error {
	for _, c := range n.changes { // remember all changes first, so that the next session sends them if this one is lost
		s.known[keyOf(c)], s.at[keyOf(c)] = c, n.at
	}
	for _, c := range n.changes {
		if err := s.state(ctx, sink, keyOf(c)); err != nil {
			return err
		}
	}
	if len(s.known) > s.limit {
		s.forget(n.at)
	}
	return nil
}

// state sends the latest change of one lease, with its current age.
func (s *source) state(ctx context.Context, sink feed.Sink, key string) error {
	c := s.known[key]
	age := sink.Now().Sub(s.at[key]).Milliseconds()
	if l := c.GetUpsert(); l != nil {
		l.AgeMs = age
	} else {
		c.GetEnd().AgeMs = age
	}
	return sink.Change(ctx, c)
}

// forget drops expired leases, and ends that are older than an hour.
func (s *source) forget(now time.Time) {
	for key, c := range s.known {
		keep := time.Hour
		if l := c.GetUpsert(); l != nil {
			keep = time.Duration(l.GetValid()) * time.Second
		}
		if now.Sub(s.at[key]) > keep {
			delete(s.known, key)
			delete(s.at, key)
		}
	}
	s.limit = 2*len(s.known) + 1024
}

// keyOf returns the map key of the lease that c changes: its kind, address and prefix length.
func keyOf(c *ingestv1.Change) string {
	key := &ingestv1.End{Kind: c.GetUpsert().GetKind(), Address: c.GetUpsert().GetAddress(), PrefixLength: c.GetUpsert().GetPrefixLength()}
	if e := c.GetEnd(); e != nil {
		key.Kind, key.Address, key.PrefixLength = e.GetKind(), e.GetAddress(), e.GetPrefixLength()
	}
	b, _ := proto.MarshalOptions{Deterministic: true}.Marshal(key) // cannot fail: the message is built here
	return string(b)
}
