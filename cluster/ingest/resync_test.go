package ingest

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/randtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// errKilled ends a source as the death of its agent does: nothing more is sent.
var errKilled = errors.New("the agent is killed")

// broken is a source that states the leases of clients 0 to n. It is disturbed before the lease in the middle and after the last one, when
// the cluster has all that came before, and behind the end.
type broken struct {
	n                    int
	memory               uint64
	middle, last, behind func() error
}

// Run states them as a resync.
func (s *broken) Run(ctx context.Context, sink feed.Sink) error {
	if err := feed.BeginStatement(ctx, sink, feed.Statement{Memory: s.memory}); err != nil {
		return err
	}
	for i := range s.n {
		if i == s.n/2 {
			if err := callWhenAcknowledged(ctx, sink, s.middle); err != nil {
				return err
			}
		}
		if err := sink.Change(ctx, upsert(lease(i))); err != nil {
			return err
		}
	}
	if err := callWhenAcknowledged(ctx, sink, s.last); err != nil {
		return err
	}
	if err := sink.EndResync(ctx); err != nil || s.behind == nil {
		return err
	}
	return s.behind()
}

// callWhenAcknowledged calls f, unless it is nil, when the cluster has all that the sink has got.
func callWhenAcknowledged(ctx context.Context, sink feed.Sink, f func() error) error {
	if f == nil {
		return nil
	}
	acknowledged, err := sink.Receipt(ctx)
	if err != nil {
		return err
	}
	select {
	case <-acknowledged:
		return f()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// others are feeders of the source with epochs of their own, as many as make the cluster forget any other.
func (c *trio) others(source string) {
	// The epoch of an agent's newest resync is never forgotten, so a newer one begins first.
	if err := c.agent(source, 0, &broken{n: 1, middle: func() error { return errKilled }}).Run(c.t.Context()); !errors.Is(err, errKilled) {
		c.t.Errorf("begin a newer resync: %v", err)
	}
	for epoch := range uint64(fsm.MaxEpochs + 2*store.MaxAgents) {
		f := call(c.t, c.Leader().GRPCAddress(), source, 1000+epoch)
		f.welcome()
		f.changes(1, upsert(lease(0)))
		f.acked(1)
		f.hangUp()
	}
}

// TestResyncIsBrokenOff: whatever happens to a resync, no lease goes that the source has, and after the next whole one the cluster
// has what the source has. There is one exception. A resync without a Memory ends leases only if it repeats one that was reported together
// with them, and the broken resync may have taken over all of those. Then the missing leases stay until they run out.
func TestResyncIsBrokenOff(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	const before, n = 1500, 500
	once := func(f func()) func() error {
		done := sync.OnceFunc(f)
		return func() error { done(); return nil }
	}
	killed := func() error { return errKilled }
	for _, tc := range []struct {
		name   string
		source func(c *trio) *broken
		kills  bool // the agent
		left   int  // leases afterwards; below 0: that depends
		final  int  // leases after the next resync
		epochs uint64
	}{
		{"agent killed in the middle", func(*trio) *broken { return &broken{middle: killed} }, true, before, n, 1},
		{"agent killed before the end", func(*trio) *broken { return &broken{last: killed} }, true, before, before, 1},
		{"agent with a Memory killed before the end", func(*trio) *broken { return &broken{memory: 1, last: killed} }, true, before, n, 1},
		{"agent with a Memory killed behind the end", func(*trio) *broken { return &broken{memory: 1, behind: killed} }, true, -1, n, 1},
		{"epoch forgotten in the middle", func(c *trio) *broken { return &broken{middle: once(func() { c.others("kea") })} }, false, n, n, 2},
		{"another began in the middle", func(c *trio) *broken {
			return &broken{middle: once(func() {
				f := call(c.t, c.Leader().GRPCAddress(), "kea", 5)
				f.welcome()
				f.batch(resyncBegin(1))
				f.acked(1)
				f.hangUp()
			})}
		}, false, n, n, 1},
		{"leader killed in the middle", func(c *trio) *broken {
			return &broken{middle: once(func() { c.kill(c.Leader().Index) })}
		}, false, n, n, 1},
		{"leader killed behind the end", func(c *trio) *broken {
			return &broken{behind: once(func() { c.kill(c.Leader().Index) })}
		}, false, n, n, 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c := newTrio(t, clustertest.SlowElections) // sessions that a test makes by hand do not come again
			waittest.Until(t, "the format level has a Memory", func() bool { return c.Leader().FSM().Level() == fsm.MaxLevel })
			source := tc.source(c)
			source.n = n
			c.run(c.agent("kea", 0, &broken{n: before, memory: source.memory}))
			a := c.agent("kea", 1, source)
			ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
			defer cancel()
			if err := a.Run(ctx); err != nil && !(tc.kills && errors.Is(err, errKilled)) {
				t.Fatalf("%v (%+v)", err, a.Totals())
			}
			if got := a.Totals(); got.Epochs != tc.epochs {
				t.Errorf("%d epochs, want %d", got.Epochs, tc.epochs)
			}
			if tc.left >= 0 {
				c.requireLeases(tc.left)
			}
			if got := c.has(n); got != n {
				t.Errorf("%d of %d leases are there that the source has", got, n)
			}
			c.run(c.agent("kea", 2, &broken{n: n, memory: source.memory}))
			c.requireLeases(tc.final)
		})
	}
}

// has is how many of the leases of clients 0 to n are in force on the leader.
func (c *trio) has(n int) (count int) {
	v := c.Leader().FSM().View()
	defer v.Release()
	var client binding.Client
	for cursor := v.Select(binding.Query{}); cursor.Next(&client); {
		for _, e := range client.Entries {
			a := e.Prefix.Addr().As16()
			if e.State == binding.Active && int(a[13])<<16|int(a[14])<<8|int(a[15]) < n {
				count++
			}
		}
	}
	return count
}

// pair is what two servers have that tell each other everything: leases of clients 0 to stays that stay, and others behind them
// that come and go.
type pair struct {
	stays, goes int

	mu     sync.Mutex
	random *rand.Rand        // draws the leases that come and go
	have   map[int]time.Time // when the client got it
	passed time.Duration     // by the servers' clocks, since the pair began: 20 s from one transaction to the next, longer than a batch is on its way
}

// began is when the pair began, long enough ago for all that it does.
var began = time.Now().Add(-24 * time.Hour)

// at is a lease as it was given at a time.
func at(sink feed.Sink, i int, given time.Time) *ingestv1.Change {
	l := lease(i)
	l.Valid = binding.Infinity
	l.AgeMs, l.Stamp = sink.Now().Sub(given).Milliseconds(), uint32(given.Unix())
	return upsert(l)
}

// partner is one of the pair's agents, as a source: it states everything, some times, and what changes at its server in between.
type partner struct {
	*pair
	times int
	says  feed.Statement
}

// Run states everything some times.
func (s *partner) Run(ctx context.Context, sink feed.Sink) error {
	for range s.times {
		if err := feed.BeginStatement(ctx, sink, s.says); err != nil {
			return err
		}
		for i := range s.stays + s.goes {
			if err := s.row(ctx, sink, i); err != nil {
				return err
			}
		}
		if err := sink.EndResync(ctx); err != nil {
			return err
		}
	}
	return nil
}

// row states one lease if it is there, and, now and then, one that comes or goes.
func (s *partner) row(ctx context.Context, sink feed.Sink, i int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	given, there := s.have[i]
	if i < s.stays {
		given, there = began, true
	}
	if there {
		if err := sink.Change(ctx, at(sink, i, given)); err != nil {
			return err
		}
	}
	if s.goes == 0 || s.random.IntN(10) > 0 {
		return nil
	}
	other := s.stays + s.random.IntN(s.goes)
	s.passed += 20 * time.Second
	now := began.Add(s.passed)
	if _, there := s.have[other]; !there {
		s.have[other] = now
		return sink.Change(ctx, at(sink, other, now))
	}
	delete(s.have, other)
	end := &ingestv1.End{Address: lease(other).Address, AgeMs: sink.Now().Sub(now).Milliseconds()}
	return errors.Join(sink.Change(ctx, ended(end)), sink.Flush(ctx))
}

// TestAgentsOfOneSource: the agents of a pair that share a source, and one of them started twice, state everything at the same time,
// again and again: no lease that both have is away for a moment, and a last statement leaves exactly what there is.
func TestAgentsOfOneSource(t *testing.T) {
	const stays, goes, times = 300, 60, 5
	c := newTrio(t, nil)
	c.run(c.agent("pair", 0, &stated{n: stays}))
	p := &pair{stays: stays, goes: goes, random: randtest.New(t), have: map[int]time.Time{}}
	var feeding sync.WaitGroup
	errs := make(chan error, 3)
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	for i := range 3 { // the third is the second's twin
		a := c.agent("pair", i, &partner{pair: p, times: times, says: feed.Statement{Memory: feed.NewMemory()}})
		feeding.Go(func() { errs <- a.Run(ctx) })
	}
	ended := make(chan struct{})
	go func() { feeding.Wait(); close(ended) }()
	looks := 0
	for tick := time.NewTicker(time.Millisecond); ; looks++ {
		if got := c.has(stays); got != stays {
			t.Fatalf("look %d: %d of %d leases that all agents state are there", looks, got, stays)
		}
		select {
		case <-tick.C:
			continue
		case <-ended:
			tick.Stop()
		}
		break
	}
	for range 3 {
		errtest.Must(t, <-errs)
	}
	c.run(c.agent("pair", 0, &partner{pair: &pair{stays: stays, goes: goes, random: p.random, have: p.have, passed: p.passed}, times: 1, says: feed.Statement{All: true}}))
	c.RequireSameState()
	if got, want := c.has(1<<24), stays+len(p.have); got != want {
		t.Errorf("%d leases, want %d", got, want)
	}
	t.Logf("%d looks", looks)
}
