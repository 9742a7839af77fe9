package clustertest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/porttest"
)

// Patience is the timeout for every wait in this package. It is generous, because test machines are busy.
const Patience = 60 * time.Second

// Options configures a test cluster. The zero value gives three voters that bootstrap the cluster together.
type Options struct {
	Voters int                              // number of nodes that bootstrap the cluster; default 3
	Config func(i int, c *cluster.Config)   // changes the configuration of node i; may be nil
	Deps   func(m *Member, d *cluster.Deps) // changes a node's dependencies at each start; may be nil
	Wall   func(i int) time.Time            // returns the wall clock time of node i; default time.Now
	Level  slog.Level                       // the nodes' log level, on stderr; 0 turns the log off
	Peers  func(m *Member) cluster.Peers    // returns the client with which node m calls other nodes; default: direct calls
	// Machine wraps the state machine of node m at each start. It may be nil.
	Machine func(m *Member, sm *fsm.FSM) cluster.StateMachine
	Opened  func(m *Member, n *cluster.Node) // called at each start of node m, before the node runs; may be nil
	GRPC    func(i int) string               // returns the gRPC address of node i; default: a fake address for direct calls
}

// SlowElections is a function for Options.Config. It sets long Raft timeouts, so that the leader does not change on a busy
// machine.
func SlowElections(_ int, c *cluster.Config) {
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLease = 5*time.Second, 5*time.Second, 5*time.Second
	c.ShutdownTimeout = Patience
}

// Cluster is a running test cluster. Its methods fail the test on any error.
type Cluster struct {
	tb      testing.TB
	options Options
	faults  faults
	logger  *slog.Logger
	dir     string // created before the cleanup with stop is registered, so it is removed after stop

	mu      sync.Mutex
	members []*Member
}

// New starts a test cluster and waits until every node is ready. The cluster stops when the test ends.
func New(tb testing.TB, o Options) *Cluster {
	tb.Helper()
	c := Start(tb, o)
	for _, m := range c.Members() {
		c.WaitReady(m)
	}
	return c
}

// Start is like New, but does not wait until the nodes are ready.
func Start(tb testing.TB, o Options) *Cluster {
	tb.Helper()
	if o.Voters == 0 {
		o.Voters = 3
	}
	level := o.Level
	if level == 0 {
		level = slog.LevelError + 1
	}
	if os.Getenv("CLUSTERTEST_LOG") != "" {
		level = slog.LevelDebug
	}
	c := &Cluster{tb: tb, options: o, dir: tb.TempDir(), logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level}))}
	c.faults.cuts = map[[2]int]bool{}
	tb.Cleanup(c.stop)
	for range o.Voters {
		c.Add(nil)
	}
	return c
}

// Add starts another node, which joins the cluster. If the function change is not nil, it is called to modify the node's
// configuration at every start.
func (c *Cluster) Add(change func(*cluster.Config)) *Member {
	c.tb.Helper()
	p, err := newPort()
	if err != nil {
		c.tb.Fatalf("listen: %v", err)
	}
	gossipAt := porttest.Reserve(c.tb)
	c.mu.Lock()
	m := &Member{Index: len(c.members), Dir: filepath.Join(c.dir, fmt.Sprintf("node-%d", len(c.members))), cluster: c, port: p, gossipAt: gossipAt.String(), change: change}
	m.grpc.Store(fmt.Sprintf("node-%d.test:1", m.Index))
	if c.options.GRPC != nil {
		m.grpc.Store(c.options.GRPC(m.Index))
	}
	c.members = append(c.members, m)
	c.mu.Unlock()
	m.Start()
	return m
}

// Members returns all nodes, running or stopped, in the order in which they were added.
func (c *Cluster) Members() []*Member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]*Member(nil), c.members...)
}

// Member returns node i of the test cluster.
func (c *Cluster) Member(i int) *Member { return c.Members()[i] }

// indexOf returns the index of the member whose latest node has the id; -1 if there is none.
func (c *Cluster) indexOf(id string) int {
	for _, m := range c.Members() {
		if n := m.last.Load(); n != nil && n.ID() == id {
			return m.Index
		}
	}
	return -1
}

func (c *Cluster) at(grpc string) *Member {
	for _, m := range c.Members() {
		if m.GRPCAddress() == grpc {
			return m
		}
	}
	return nil
}

// stop stops all nodes. It stops the leader last, to avoid an election.
func (c *Cluster) stop() {
	c.Heal()
	var leader *Member
	for _, m := range c.Members() {
		if n := m.running.Load(); n != nil && n.IsLeader() && leader == nil {
			leader = m
			continue
		}
		m.Stop()
	}
	if leader != nil {
		leader.Stop()
	}
	for _, m := range c.Members() {
		m.port.close()
	}
}

// Until waits until the function condition returns true. It fails the test after the timeout Patience. The argument "what" describes
// the condition in the failure message.
func (c *Cluster) Until(what string, condition func() bool) {
	c.tb.Helper()
	Until(c.tb, what, condition)
}

// Until calls the function condition every few milliseconds until it returns true. Until fails the test after the timeout Patience.
// The argument "what" describes the condition in the failure message.
func Until(tb testing.TB, what string, condition func() bool) {
	tb.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(Patience); !condition(); <-tick.C {
		if time.Now().After(deadline) {
			tb.Fatalf("still not so after %v: %s", Patience, what)
		}
	}
}

// Leader waits until a running node is the leader and accepts proposals, and returns that node. If nodes are given as arguments,
// only those nodes are considered. If two nodes claim to be leader, the one with the higher term is returned.
func (c *Cluster) Leader(among ...*Member) *Member {
	c.tb.Helper()
	if len(among) == 0 {
		among = c.Members()
	}
	var leader *Member
	c.Until("there is a leader", func() bool {
		leader = nil
		for _, m := range among {
			if n := m.running.Load(); n != nil && n.IsLeader() && (leader == nil || n.Term() > leader.running.Load().Term()) {
				leader = m
			}
		}
		return leader != nil
	})
	return leader
}

// Followers waits for a leader, and returns all other running nodes. The leader may change between two calls.
func (c *Cluster) Followers() []*Member {
	c.tb.Helper()
	return c.Others(c.Leader())
}

// Others returns all running nodes except the given one.
func (c *Cluster) Others(one *Member) []*Member {
	var out []*Member
	for _, m := range c.Members() {
		if m != one && m.running.Load() != nil {
			out = append(out, m)
		}
	}
	return out
}

// WaitReady waits until m is ready and knows its cluster id. A node may learn the id a moment after it becomes ready.
func (c *Cluster) WaitReady(m *Member) {
	c.tb.Helper()
	c.Until(fmt.Sprintf("node %d is ready", m.Index), func() bool {
		n := m.running.Load()
		return n != nil && len(n.Reasons()) == 0 && n.ClusterID() != ""
	})
}

// RequireSameState waits until every running node has applied all entries that are committed at the time of the call. It then
// waits until all nodes have the same state hash, and returns the hash.
func (c *Cluster) RequireSameState() string {
	c.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	var nodes []*Member
	for _, m := range c.Members() {
		if n := m.running.Load(); n != nil {
			nodes = append(nodes, m)
			v, err := n.View(ctx)
			for errors.Is(err, cluster.ErrNotFresh) && ctx.Err() == nil { // a healed node may have to wait for Raft's next attempt
				v, err = n.View(ctx)
			}
			if err != nil {
				c.tb.Fatalf("view of node %d: %v", m.Index, err)
			}
			v.Release()
		}
	}
	if len(nodes) == 0 {
		c.tb.Fatal("no node is running")
	}
	var hash string
	c.Until("all nodes have one state hash", func() bool {
		hash = nodes[0].Hash()
		for _, m := range nodes[1:] {
			if m.Hash() != hash {
				return false
			}
		}
		return true
	})
	return hash
}
