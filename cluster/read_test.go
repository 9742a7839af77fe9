package cluster_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

func shortHold(_ int, c *cluster.Config) {
	c.ReadHold, c.MaxStaleness = 200*time.Millisecond, time.Second
}

// TestMinorityRefusesReads puts the leader alone. It may believe for a while that it leads, but proves no read index, and once
// its proof of freshness has grown too old it shows nothing.
func TestMinorityRefusesReads(t *testing.T) {
	slowtest.Skip(t)
	c := clustertest.New(t, clustertest.Options{Config: shortHold})
	putLease(t, c, 1, 0, 10)
	old := c.Leader()
	rest := c.Others(old)
	c.Partition([]int{old.Index}, []int{rest[0].Index, rest[1].Index})
	if ri, _, err := old.Node().ServeReadIndex(deadline(t), "", cluster.Reader{}); err == nil {
		t.Errorf("a leader alone proves read index %d", ri.Index)
	}
	if _, err := old.Node().ReadIndex(deadline(t)); err == nil {
		t.Error("a node alone gets a read index")
	}
	// While the proof is young it answers without a leader.
	if age, ok := old.Node().Fresh(); ok && age < 500*time.Millisecond {
		if v, err := old.Node().View(deadline(t)); err == nil {
			v.Release()
		} else if !errors.Is(err, cluster.ErrNotFresh) {
			t.Errorf("view without a leader: %v", err)
		}
	}
	c.Until("the lone node refuses to answer", func() bool {
		v, err := old.Node().View(deadline(t))
		if err == nil {
			v.Release()
			return false
		}
		if !errors.Is(err, cluster.ErrNotFresh) {
			t.Fatalf("view of a lone node: %v", err)
		}
		return true
	})
	c.Until("the lone node says that it is stale", func() bool {
		return strings.Contains(strings.Join(old.Node().Reasons(), "\n"), "stale")
	})
	c.Until("a leader in the majority proves a read index", func() bool {
		_, _, err := c.Leader(rest...).Node().ServeReadIndex(deadline(t), "", cluster.Reader{})
		return err == nil
	})
	c.Heal()
	for _, m := range c.Members() {
		c.WaitReady(m)
	}
	c.RequireSameState()
}

// TestViewShowsWhatWasCommittedBefore writes at the leader and reads at once at every node, again and again.
func TestViewShowsWhatWasCommittedBefore(t *testing.T) {
	c := clustertest.New(t, clustertest.Options{})
	for i := range 30 {
		putLease(t, c, uint64(i)+1, i, 1)
		for _, m := range c.Members() {
			v, err := m.Node().View(deadline(t))
			errtest.Must(t, err)
			if _, _, ok := v.FindAddress(address(i).Addr()); !ok {
				t.Fatalf("node %d does not show binding %d, committed before the view", m.Index, i)
			}
			v.Release()
		}
	}
}

// TestOneWayCutIsSeenAsStale lets nothing but heartbeats reach a follower: it hears its leader all the time and still must not
// take itself for up to date, which is what Raft's LastContact would say.
func TestOneWayCutIsSeenAsStale(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: func(i int, c *cluster.Config) {
		clustertest.SlowElections(i, c)
		shortHold(i, c)
	}})
	follower := c.Followers()[0]
	c.Intercept(func(m clustertest.Message) error {
		if m.To == follower.Index && m.Kind == clustertest.AppendEntries && !m.Reply {
			return clustertest.ErrDropped
		}
		return nil
	})
	putLease(t, c, 1, 0, 10)
	c.Until("the follower refuses to answer", func() bool {
		asked := time.Now()
		v, err := follower.Node().View(deadline(t))
		if err == nil {
			age, proven := follower.Node().Fresh()
			_, _, shown := v.FindAddress(address(0).Addr())
			v.Release()
			if atMost := time.Since(asked); !shown && (!proven || age-atMost > time.Second) {
				t.Fatalf("a view without a committed binding though the newest proof was already too old: %v, %v", proven, age)
			}
		}
		return errors.Is(err, cluster.ErrNotFresh)
	})
	c.Until("the follower hears its leader: the cut is one-way", func() bool { _, ok := follower.Node().Leader(); return ok })
	c.Heal()
	c.WaitReady(follower)
	c.RequireSameState()
}

// TestRefusedReadSaysWhy: a read that has waited in vain names what it waited for, and not only that its time is over.
func TestRefusedReadSaysWhy(t *testing.T) {
	c := clustertest.New(t, clustertest.Options{Config: func(_ int, c *cluster.Config) { c.MaxStaleness, c.ReadHold = 0, 275*time.Millisecond }})
	c.Leader()
	c.Members()[1].Kill()
	c.Members()[2].Kill()
	c.Until("the last node says that there is no leader", func() bool {
		v, err := c.Members()[0].Node().View(deadline(t))
		if err == nil {
			v.Release()
		}
		return errors.Is(err, cluster.ErrNotFresh) && errors.Is(err, cluster.ErrNoLeader)
	})
}

// TestReadsAreHeldDuringAnElection asks while there is no leader: the answer waits and then shows everything.
func TestReadsAreHeldDuringAnElection(t *testing.T) {
	slowtest.Skip(t)
	c := clustertest.New(t, clustertest.Options{Config: func(_ int, c *cluster.Config) { c.MaxStaleness, c.ReadHold = 0, 30*time.Second }})
	putLease(t, c, 1, 0, 1)
	leader := c.Leader()
	asked := c.Others(leader)[0]
	leader.Kill()
	v, err := asked.Node().View(deadline(t))
	errtest.Must(t, err)
	defer v.Release()
	if _, _, ok := v.FindAddress(address(0).Addr()); !ok {
		t.Error("a held view misses a committed binding")
	}
}

func TestViewEndsWithItsContext(t *testing.T) {
	c := clustertest.New(t, clustertest.Options{Config: func(_ int, c *cluster.Config) { c.MaxStaleness = 0 }})
	c.Partition()
	gone := errors.New("requestor is gone")
	ctx, cancel := context.WithCancelCause(context.Background())
	cancel(gone)
	if _, err := c.Member(0).Node().View(ctx); !errors.Is(err, gone) {
		t.Errorf("view: %v, want the context's cause", err)
	}
}

func TestReadIndexRefusesAnotherCluster(t *testing.T) {
	c := clustertest.New(t, clustertest.Options{Voters: 1})
	n := c.Leader().Node()
	const other = "01234567-89ab-4def-8123-456789abcdef"
	if _, _, err := n.ServeReadIndex(deadline(t), other, cluster.Reader{}); !errors.Is(err, cluster.ErrWrongCluster) {
		t.Errorf("read index for another cluster: %v", err)
	}
	if _, err := n.ServeTerm(other); !errors.Is(err, cluster.ErrWrongCluster) {
		t.Errorf("term for another cluster: %v", err)
	}
	r := cluster.JoinRequest{ID: other, Name: "x", RaftAddress: "127.0.0.1:1", GRPCAddress: "127.0.0.1:2", ClusterID: other}
	if _, err := n.Join(deadline(t), r); !errors.Is(err, cluster.ErrWrongCluster) {
		t.Errorf("join of a node of another cluster: %v", err)
	}
	r.ClusterID = n.ClusterID()
	if _, err := n.Join(deadline(t), r); !errors.Is(err, cluster.ErrRemoved) {
		t.Errorf("join of a node that is no longer a member: %v", err)
	}
	for _, bad := range []cluster.JoinRequest{
		{ID: "node1", RaftAddress: "127.0.0.1:1", GRPCAddress: "127.0.0.1:2"},
		{ID: other, RaftAddress: "127.0.0.1", GRPCAddress: "127.0.0.1:2"},
		{ID: other, RaftAddress: "127.0.0.1:1", GRPCAddress: ":0"},
		{ID: other, RaftAddress: "127.0.0.1:1", GRPCAddress: "127.0.0.1:2", Name: strings.Repeat("x", 65)},
	} {
		if _, err := n.Join(deadline(t), bad); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("join %+v: %v", bad, err)
		}
	}
	if got := len(n.Members()); got != 1 {
		t.Errorf("%d members, want 1", got)
	}
}

// TestReadsShareARound asks many times at once: the voters are asked far less often.
func TestReadsShareARound(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections})
	leader := c.Leader()
	release := make(chan struct{})
	var terms atomic.Int64
	c.Intercept(func(m clustertest.Message) error {
		if m.Kind == clustertest.Term && m.From == leader.Index && !m.Reply {
			terms.Add(1)
			<-release
		}
		return nil
	})
	const readers = 1000 // far more than the nodes' own proofs of freshness ask while the test is held up
	ctx := deadline(t)
	var asking sync.WaitGroup
	var started atomic.Int64
	for range readers {
		asking.Go(func() {
			started.Add(1)
			_, err := leader.Node().ReadIndex(ctx)
			for errors.Is(err, cluster.ErrNotLeader) && ctx.Err() == nil { // the first round may have been held up for too long
				_, err = leader.Node().ReadIndex(ctx)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	c.Until("all ask and the first round is under way", func() bool { return started.Load() == readers && terms.Load() >= 2 })
	close(release)
	asking.Wait()
	c.Intercept(nil)
	if got := terms.Load(); got > readers/2 {
		t.Errorf("%d questions to voters for %d reads", got, readers)
	}
}

// TestVoterConfirmsTheTermItself asks the leader as its followers do. With three voters it answers a voter without asking others; a node that is no
// voter gets a proven index.
func TestVoterConfirmsTheTermItself(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections})
	leader, voter := c.Leader(), c.Followers()[0]
	for _, tc := range []struct {
		who    string
		id     string
		proven bool
	}{
		{"a follower", voter.Node().ID(), false},
		{"the leader", leader.Node().ID(), true},
		{"no member", "01234567-89ab-4def-8123-456789abcdef", true},
		{"who does not say", "", true},
	} {
		ri, proven, err := leader.Node().ServeReadIndex(deadline(t), "", cluster.Reader{NodeID: tc.id})
		if err != nil || proven != tc.proven || ri.Term != leader.Node().Term() {
			t.Errorf("%s: %+v, proven %v, %v", tc.who, ri, proven, err)
		}
	}
	if _, _, err := voter.Node().ServeReadIndex(deadline(t), "", cluster.Reader{NodeID: voter.Node().ID()}); !errors.Is(err, cluster.ErrNotLeader) {
		t.Errorf("read index of a follower: %v", err)
	}
}

// formerLeader asks a leader that has been replaced and does not know it yet.
type formerLeader struct {
	cluster.Peers
	over *atomic.Bool
}

// ReadIndex passes the call on. Once f.over is set, it lowers the term in the answer, as if the replaced leader had answered.
func (f formerLeader) ReadIndex(ctx context.Context, addr, clusterID string, by cluster.Reader) (cluster.ReadIndex, bool, error) {
	ri, proven, err := f.Peers.ReadIndex(ctx, addr, clusterID, by)
	if f.over.Load() {
		ri.Term--
	}
	return ri, proven, err
}

// TestVoterRefusesAFormerLeader: a voter that has moved on to another term does not confirm that of an earlier leader.
func TestVoterRefusesAFormerLeader(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	var over atomic.Bool
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections, Deps: func(_ *clustertest.Member, d *cluster.Deps) {
		d.Peers = formerLeader{d.Peers, &over}
		intercept := d.Intercept
		d.Intercept = func(t raft.Transport) raft.Transport { return struct{ raft.Transport }{intercept(t)} } // so that all reads go by gRPC
	}})
	voter := c.Followers()[0].Node()
	if _, err := voter.ReadIndex(deadline(t)); err != nil {
		t.Error(err)
	}
	over.Store(true)
	if ri, err := voter.ReadIndex(deadline(t)); !errors.Is(err, cluster.ErrNotLeader) {
		t.Errorf("read index of a former leader: %+v, %v", ri, err)
	}
}

// gRPCReads counts the read indexes and terms that are asked for by gRPC.
type gRPCReads struct {
	cluster.Peers
	asked *atomic.Int64
}

func (p gRPCReads) ReadIndex(ctx context.Context, addr, id string, by cluster.Reader) (cluster.ReadIndex, bool, error) {
	p.asked.Add(1)
	return p.Peers.ReadIndex(ctx, addr, id, by)
}

func (p gRPCReads) Term(ctx context.Context, addr, id string) (cluster.TermReport, error) {
	p.asked.Add(1)
	return p.Peers.Term(ctx, addr, id)
}

// TestReadsGoByRaftsPort: a read at any node needs no gRPC once the nodes have their connections, which costs several times as much processor time.
func TestReadsGoByRaftsPort(t *testing.T) {
	var asked atomic.Int64
	c := clustertest.New(t, clustertest.Options{Deps: func(_ *clustertest.Member, d *cluster.Deps) {
		d.Peers = gRPCReads{d.Peers, &asked}
	}})
	for _, m := range c.Members() {
		c.Until("a read asks nobody by gRPC", func() bool {
			before := asked.Load()
			v, err := m.Node().View(deadline(t))
			errtest.Must(t, err)
			v.Release()
			return asked.Load() == before
		})
	}
}
