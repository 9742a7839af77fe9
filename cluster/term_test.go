package cluster_test

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/cluster/transport"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestBatchIsAppliedOnceAcrossLeaders proposes one batch through three leaders.
func TestBatchIsAppliedOnceAcrossLeaders(t *testing.T) {
	c := clustertest.New(t, clustertest.Options{})
	first := put(t, c, func() []byte { return lease(t, 1, 1, 0, 10, 3600) })
	if n := bindings(t, c.Leader()); first.Expected != 0 || n != 10 { // a duplicate if a leader was lost while it committed
		t.Errorf("first time: %+v, %d bindings", first, n)
	}
	before := c.RequireSameState()
	for range 2 {
		handOver(t, c)
		again := put(t, c, func() []byte { return lease(t, 1, 1, 0, 10, 3600) })
		if !again.Duplicate || again.Counts.Changed != 0 {
			t.Errorf("again through another leader: %+v", again)
		}
	}
	if after := c.RequireSameState(); after != before {
		t.Errorf("state hash %s after the repeats, %s before", after, before)
	}
	gap := put(t, c, func() []byte { return lease(t, 1, 3, 20, 1, 3600) })
	if gap.Expected != 2 {
		t.Errorf("batch 3 after batch 1: %+v, want batch 2 expected", gap)
	}
}

// TestOldLeaderTellsOfNoLaterCommits: a leader may tell of commits only until its term ends, even if its goroutines run longer. If it told of a later
// term's commit as its own, a follower that has not heard of that term would apply an entry that was never committed.
func TestOldLeaderTellsOfNoLaterCommits(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections})
	putLease(t, c, 1, 0, 1)
	old := c.Leader()
	committed := old.Node().CommittedIn(old.Node().Term())
	if committed() == 0 {
		t.Error("the leader tells of no commit in its own term")
	}
	handOver(t, c)
	putLease(t, c, 2, 1, 1)
	c.Until("the old leader has what another has committed", func() bool { return bindings(t, old) == 2 })
	if index := committed(); index != 0 {
		t.Errorf("the old leader tells of entry %d, which a later term has committed", index)
	}
}

// TestOldLeaderSendsNothing: the test sends as a goroutine of Raft does that has run longer than its node leads.
func TestOldLeaderSendsNothing(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	var links sync.Map // the transport of each member
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections, Deps: func(m *clustertest.Member, d *cluster.Deps) {
		wire := d.Intercept
		d.Intercept = func(tr raft.Transport) raft.Transport {
			links.LoadOrStore(m, tr) // the first is Raft's own
			return wire(tr)
		}
	}})
	putLease(t, c, 1, 0, 1)
	old := c.Leader()
	term := old.Node().Term()
	next := handOver(t, c)
	c.Until("the old leader knows of the new term", func() bool { return old.Node().Term() > term })
	link, _ := links.Load(old)
	err := link.(raft.Transport).AppendEntries(raft.ServerID(next.Node().ID()), raft.ServerAddress(next.RaftAddress()),
		&raft.AppendEntriesRequest{Term: term}, &raft.AppendEntriesResponse{})
	if !errors.Is(err, transport.ErrDeposed) {
		t.Errorf("a message of term %d: %v, want %v", term, err, transport.ErrDeposed)
	}
}

// TestUnknownOutcomeIsSentAgainOnce cuts the leader off with a batch under way. Its outcome is unknown; sent again to the new
// leader it is there once, and the entry of the old leader is not.
func TestUnknownOutcomeIsSentAgainOnce(t *testing.T) {
	slowtest.Skip(t)
	c := clustertest.New(t, clustertest.Options{})
	putLease(t, c, 1, 0, 10)
	old := c.Leader()
	rest := c.Others(old)
	c.Partition([]int{old.Index}, []int{rest[0].Index, rest[1].Index})
	p, err := old.Node().Propose(deadline(t), lease(t, 1, 2, 10, 10, 3600))
	if err == nil {
		if r, werr := p.Wait(deadline(t)); !errors.Is(werr, cluster.ErrUnknown) && !errors.Is(werr, cluster.ErrNotLeader) {
			t.Errorf("batch under way at a leader cut off: %+v, %v", r, werr)
		}
	} else if !errors.Is(err, cluster.ErrNotLeader) {
		t.Errorf("propose: %v", err)
	}
	c.Leader(rest...)
	if r := put(t, c, func() []byte { return lease(t, 1, 2, 10, 10, 3600) }); r.Expected != 0 || r.Err != nil {
		t.Errorf("sent again: %+v", r)
	}
	c.Heal()
	for _, m := range c.Members() {
		c.WaitReady(m)
	}
	c.RequireSameState()
	if got := bindings(t, old); got != 20 {
		t.Errorf("old leader has %d bindings, want 20", got)
	}
}

// TestLeaderExpires waits until bindings of short lifetimes are removed, everywhere, by the leader's proposals alone.
func TestLeaderExpires(t *testing.T) {
	slowtest.Skip(t)
	c := clustertest.New(t, clustertest.Options{Config: func(_ int, c *cluster.Config) { c.MaintainLimit = 7 }})
	put(t, c, func() []byte { return lease(t, 1, 1, 0, 50, 1) })
	put(t, c, func() []byte { return lease(t, 1, 2, 50, 5, 3600) })
	for _, m := range c.Members() {
		c.Until("what has expired is gone and the rest is there", func() bool { return bindings(t, m) == 5 })
	}
	c.RequireSameState()
}

// TestTimeGoesOnWhenIdle proposes nothing: cluster time goes on at every node.
func TestTimeGoesOnWhenIdle(t *testing.T) {
	slowtest.Skip(t)
	c := clustertest.New(t, clustertest.Options{})
	for _, m := range c.Members() {
		begin := m.FSM().Clock()
		c.Until("the closed time has moved", func() bool { return m.FSM().Clock() > begin+500 })
		closed := m.FSM().Clock()
		c.Until("now is not before the closed time", func() bool { return m.Node().Now() >= closed })
	}
}

func TestOneWallClockThatJumpsMovesNothing(t *testing.T) {
	var jumped atomic.Int64
	jumped.Store(-1)
	c := clustertest.New(t, clustertest.Options{Wall: func(i int) time.Time {
		if int64(i) == jumped.Load() {
			return time.Now().Add(24 * time.Hour)
		}
		return time.Now()
	}})
	put(t, c, func() []byte { return lease(t, 1, 1, 0, 10, 3600) })
	for _, leader := range []*clustertest.Member{c.Followers()[0], c.Followers()[1]} {
		jumped.Store(int64(leader.Index)) // the leader's own clock is the one that is wrong
		c.Until("the node with the wrong clock leads", func() bool {
			l := c.Leader()
			if l != leader {
				_, _ = l.Node().TransferLeadership(deadline(t), leader.Node().ID()) // it may take more than one attempt
			}
			return l == leader
		})
		if off := leader.FSM().Clock().Sub(binding.FromWall(time.Now())); off > time.Minute || off < -time.Minute {
			t.Errorf("cluster time is off by %v", off)
		}
	}
	if got := bindings(t, c.Leader()); got != 10 {
		t.Errorf("%d bindings, want 10: a jump expired some", got)
	}
}

func TestDisagreeingWallClocksGoOnFromTheLastEntry(t *testing.T) {
	var spread atomic.Bool
	c := clustertest.New(t, clustertest.Options{Wall: func(i int) time.Time {
		if spread.Load() {
			return time.Now().Add(time.Duration(i+1) * 24 * time.Hour)
		}
		return time.Now()
	}})
	spread.Store(true)
	handOver(t, c)
	if off := c.Leader().FSM().Clock().Sub(binding.FromWall(time.Now())); off > time.Minute || off < -time.Minute {
		t.Errorf("cluster time is off by %v though no majority agrees", off)
	}
}

// TestHeartbeatsTakeNoFastPath asserts that no handler reaches the network transport: that every heartbeat goes through Raft's
// main loop (hashicorp/raft#695).
func TestHeartbeatsTakeNoFastPath(t *testing.T) {
	var wires sync.Map
	c := clustertest.New(t, clustertest.Options{Deps: func(m *clustertest.Member, d *cluster.Deps) {
		inner := d.Intercept
		d.Intercept = func(tr raft.Transport) raft.Transport {
			spy := &spy{Transport: tr}
			wires.Store(m.Index, spy)
			return inner(spy)
		}
	}})
	follower := c.Followers()[0]
	v, _ := wires.Load(follower.Index)
	seen := v.(*spy)
	c.Until("heartbeats come through the consumer", func() bool { return seen.heartbeats.Load() > 3 })
}

// spy counts the heartbeats that come through the consumer.
type spy struct {
	raft.Transport
	once       sync.Once
	out        chan raft.RPC
	heartbeats atomic.Int64
	done       chan struct{}
}

func (s *spy) Consumer() <-chan raft.RPC {
	s.once.Do(func() {
		s.out, s.done = make(chan raft.RPC), make(chan struct{})
		go func() {
			for {
				select {
				case rpc := <-s.Transport.Consumer():
					if a, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && len(a.Entries) == 0 && a.PrevLogEntry == 0 && a.LeaderCommitIndex == 0 {
						s.heartbeats.Add(1)
					}
					select {
					case s.out <- rpc:
					case <-s.done:
						return
					}
				case <-s.done:
					return
				}
			}
		}()
	})
	return s.out
}

func (s *spy) Close() error {
	close(s.done)
	return s.Transport.(raft.WithClose).Close()
}

func (s *spy) RequestPreVote(id raft.ServerID, a raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return s.Transport.(raft.WithPreVote).RequestPreVote(id, a, req, resp)
}

// TestManyProposalsInFlightStayInOrder proposes many batches without waiting between them.
func TestManyProposalsInFlightStayInOrder(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: func(_ int, c *cluster.Config) {
		c.MaxInFlight, c.MaxEntry = 64<<10, 32<<10
		clustertest.SlowElections(0, c)
	}})
	n := c.Leader().Node()
	var pending []*cluster.Pending
	const batches = 300
	for i := range batches {
		p, err := n.Propose(deadline(t), lease(t, 1, uint64(i)+1, 20*i, 20, 3600))
		errtest.Must(t, err)
		pending = append(pending, p)
	}
	var last uint64
	var clock binding.Time
	for i, p := range pending {
		r, err := p.Wait(deadline(t))
		if err != nil || r.Duplicate || r.Expected != 0 || r.Counts.Changed != 20 {
			t.Fatalf("batch %d: %+v, %v", i+1, r, err)
		}
		if r.Index <= last || r.Clock < clock {
			t.Fatalf("batch %d has index %d and clock %d after %d and %d", i+1, r.Index, r.Clock, last, clock)
		}
		last, clock = r.Index, r.Clock
	}
	c.RequireSameState()
	for _, m := range c.Members() {
		if got := bindings(t, m); got != 20*batches {
			t.Errorf("node %d has %d bindings, want %d", m.Index, got, 20*batches)
		}
	}
}

func TestProposalsAreRefused(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections})
	if _, err := c.Followers()[0].Node().Propose(deadline(t), lease(t, 1, 1, 0, 1, 60)); !errors.Is(err, cluster.ErrNotLeader) {
		t.Errorf("propose at a follower: %v", err)
	}
	n := c.Leader().Node()
	for _, size := range []int{0, cluster.DefaultConfig().MaxEntry + 1} {
		if _, err := n.Propose(deadline(t), make([]byte, size)); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("propose %d octets: %v", size, err)
		}
	}
	c.Leader().Stop()
	if _, err := n.Propose(deadline(t), lease(t, 1, 1, 0, 1, 60)); !errors.Is(err, cluster.ErrNotLeader) {
		t.Errorf("propose at a node that has stopped: %v", err)
	}
}

// TestPatienceBeginsWithTheFirstLeader restarts all nodes: they stand for election early, and wait as long as configured once somebody leads.
func TestPatienceBeginsWithTheFirstLeader(t *testing.T) {
	slowtest.Skip(t)
	const lease, patience = 300 * time.Millisecond, time.Second
	c := clustertest.New(t, clustertest.Options{Config: func(_ int, c *cluster.Config) {
		c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLease = patience, 2*patience, lease
	}})
	waits := func(m *clustertest.Member, want time.Duration) func() bool {
		return func() bool {
			heartbeat, election := m.Node().Patience()
			return heartbeat == want && election == 2*patience
		}
	}
	for _, m := range c.Members() {
		c.Until("the node waits as configured", waits(m, patience))
	}
	alone := c.Leader()
	for _, m := range append(c.Others(alone), alone) {
		m.Stop()
	}
	alone.Start()
	c.Until("the node runs without a leader, and does not wait long", waits(alone, lease))
	for _, m := range c.Members() {
		if m != alone {
			m.Start()
		}
	}
	for _, m := range c.Members() {
		c.Until("the node waits as configured", waits(m, patience))
	}
}
