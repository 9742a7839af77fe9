package ingest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// renewing is a DHCP server with n leases, which run out after so many seconds. Its clients renew them whenever renew has something.
type renewing struct {
	n     int
	valid uint32
	renew chan struct{}
}

// Run states the leases, and then their renewals.
func (s *renewing) Run(ctx context.Context, sink feed.Sink) error {
	if err := sink.BeginResync(ctx, feed.Statement{}); err != nil {
		return err
	}
	if err := s.state(ctx, sink, 0); err != nil {
		return err
	}
	if err := sink.EndResync(ctx); err != nil {
		return err
	}
	for stamp := uint32(1); ; stamp++ {
		select {
		case <-s.renew:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if err := s.state(ctx, sink, stamp); err != nil {
			return err
		}
		if err := sink.Flush(ctx); err != nil {
			return err
		}
	}
}

func (s *renewing) state(ctx context.Context, sink feed.Sink, stamp uint32) error {
	for i := range s.n {
		l := lease(i)
		l.AgeMs, l.Stamp, l.Valid, l.Preferred = 0, l.Stamp+stamp, s.valid, s.valid
		if err := sink.Change(ctx, &ingestv1.Change{Change: &ingestv1.Change_Upsert{Upsert: l}}); err != nil {
			return err
		}
	}
	return nil
}

// start runs an agent of the source until the test ends.
func (c *trio) start(name string, s feed.Source) *feed.Agent {
	c.t.Helper()
	a := c.agent(name, 0, s)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = a.Run(ctx) }) // its end is ctx's
	c.t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	return a
}

// subscribe follows what every node has until the test ends, as subscriptions do: once a node has all leases, none may end.
func (c *trio) subscribe(leases uint64) {
	ctx, cancel := context.WithCancel(context.Background())
	var following sync.WaitGroup
	for _, m := range c.Members() {
		following.Go(func() {
			look := time.NewTicker(2 * time.Millisecond)
			defer look.Stop()
			for full := (*fsm.FSM)(nil); ctx.Err() == nil; <-look.C {
				f := m.FSM() // another one after each start
				v := f.View()
				has := v.Len()
				v.Release()
				if has == leases {
					full = f
				} else if full == f {
					c.t.Errorf("subscribers to node %d are told that %d leases have ended", m.Index, leases-has)
					return
				}
			}
		})
	}
	c.t.Cleanup(func() {
		cancel()
		following.Wait()
	})
}

// requireNoEnd requires that a query to node i finds all leases in force.
func (c *trio) requireNoEnd(i, leases int) {
	c.t.Helper()
	v, err := c.Member(i).Node().View(c.t.Context())
	if err != nil {
		c.t.Fatalf("query node %d: %v", i, err)
	}
	defer v.Release()
	live := 0
	var client binding.Client
	for cursor := v.Select(binding.Query{}); cursor.Next(&client); {
		for _, e := range client.Entries {
			if _, valid := e.Lifetimes(v.Clock()); e.State != binding.Active || valid == 0 {
				c.t.Fatalf("node %d tells that %v ended: %v", i, e.Prefix, e.State)
			}
			live++
		}
	}
	if live != leases {
		c.t.Errorf("node %d has %d leases, want %d", i, live, leases)
	}
}

// waiting reports whether a node is ready, and awaits a source.
func waiting(m *clustertest.Member) bool {
	n := m.Running()
	if n == nil || len(n.Reasons()) > 0 {
		return false
	}
	v := n.StaleView()
	defer v.Release()
	return v.AwaitsIPv6Since() != 0
}

// TestLeasesRenewedDuringAPowerCut: all nodes are off for longer than leases last. The DHCP server and its agent run on, and clients renew. When the
// nodes come back, nobody is told that a lease has ended, although the leader changes while it waits for the agent.
func TestLeasesRenewedDuringAPowerCut(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	const leases = 300
	c := newTrio(t, func(i int, conf *cluster.Config) {
		clustertest.SlowElections(i, conf)
		conf.AwaitAgents = patience
	})
	server := &renewing{n: leases, valid: 3600, renew: make(chan struct{})}
	a := c.start("kea", server)
	waittest.Until(t, "the leases are fed", func() bool { return len(a.Reasons()) == 0 })
	c.subscribe(leases)
	for i := range c.addresses {
		c.kill(i)
	}
	server.renew <- struct{}{}
	server.renew <- struct{}{} // the first renewals are stated by now
	c.off.Store(int64(2 * time.Hour))
	for i := range c.addresses {
		c.Member(i).Start()
	}
	for _, m := range c.Members() {
		waittest.Until(t, "the node waits for the agent", func() bool { return waiting(m) })
	}
	c.Leader().Restart()
	for _, m := range c.Members() {
		waittest.Until(t, "the node waits for the agent with another leader", func() bool { return waiting(m) })
	}
	for i := range c.addresses {
		c.serve(i, listen(t, c.addresses[i]))
	}
	for i, m := range c.Members() {
		c.WaitReady(m)
		c.requireNoEnd(i, leases)
		waittest.Until(t, "the agent has delivered", func() bool { return !waiting(m) })
		c.requireNoEnd(i, leases)
	}
}

// TestLeasesRenewedWithoutAQuorum is the same for nodes that run on, but have no leader for longer than leases last.
func TestLeasesRenewedWithoutAQuorum(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	const leases = 100
	c := newTrio(t, func(i int, conf *cluster.Config) {
		clustertest.SlowElections(i, conf)
		conf.OutageGap, conf.AwaitAgents, conf.MaxStaleness = time.Second, patience, time.Second
	})
	for _, s := range c.services {
		s.gap = time.Second
	}
	server := &renewing{n: leases, valid: 20, renew: make(chan struct{})}
	a := c.start("kea", server)
	waittest.Until(t, "the leases are fed", func() bool { return len(a.Reasons()) == 0 })
	c.subscribe(leases)
	fed := c.Leader().FSM().Clock()
	c.Partition([]int{0}, []int{1}, []int{2})
	waittest.Until(t, "the leases have run out", func() bool { return c.Member(0).Node().Now().Sub(fed) > 21*time.Second })
	server.valid = 3600 // elections may take long
	server.renew <- struct{}{}
	c.Heal()
	for i, m := range c.Members() {
		c.WaitReady(m)
		c.requireNoEnd(i, leases)
		waittest.Until(t, "the agent has delivered", func() bool { return !waiting(m) })
		c.requireNoEnd(i, leases)
	}
}
