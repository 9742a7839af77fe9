package cluster_test

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/cluster/health"
	"github.com/leasehold/leasehold/cluster/rpc"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// gatedMachine is a state machine that waits before it restores, and before it applies, until the gate is opened.
type gatedMachine struct {
	*fsm.FSM
	restore, apply chan struct{}
}

func (g *gatedMachine) Restore(from io.ReadCloser) error {
	<-g.restore
	return g.FSM.Restore(from)
}

func (g *gatedMachine) Apply(l *raft.Log) any {
	<-g.apply
	return g.FSM.Apply(l)
}

func (g *gatedMachine) ApplyBatch(l []*raft.Log) []any {
	<-g.apply
	return g.FSM.ApplyBatch(l)
}

// shown is a node of one with its HTTP and gRPC servers.
type shown struct {
	t          *testing.T
	node       *cluster.Node
	machine    *gatedMachine
	http, grpc string
	stop       func()
}

// show runs a node on a directory until stop is called.
func show(t *testing.T, dir string, restore, apply chan struct{}) *shown {
	t.Helper()
	clock, quiet := cluster.NewClock(), slog.New(slog.DiscardHandler)
	machine := &gatedMachine{fsm.New(fsm.Config{Applied: clock.Applied, Halt: func(err error) { panic(err) }}), restore, apply}
	c := cluster.DefaultConfig()
	c.Name, c.DataDir, c.GRPCAddress = "alone", dir, "127.0.0.1:1"
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLease = 100*time.Millisecond, 100*time.Millisecond, 50*time.Millisecond
	c.SnapshotThreshold, c.SnapshotInterval, c.ProofInterval = 1, 10*time.Millisecond, 20*time.Millisecond
	node, err := cluster.Open(c, machine, cluster.Deps{Logger: quiet, Clock: clock, Listener: listen(t)})
	errtest.Must(t, err)
	web, calls := health.New(node.Reasons, node.ReadinessChanged, prometheus.NewRegistry(), quiet), rpc.NewServer(quiet, nil, nil, nil)
	s := &shown{t: t, node: node, machine: machine}
	httpListener, grpcListener := listen(t), listen(t)
	s.http, s.grpc = httpListener.Addr().String(), grpcListener.Addr().String()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 4)
	go func() { ended <- node.Run(ctx) }()
	go func() { ended <- web.Run(ctx, httpListener) }()
	go func() { ended <- calls.Run(ctx, grpcListener) }()
	go func() { ended <- serving(ctx, node, calls) }()
	s.stop = func() {
		cancel()
		for range 4 {
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}
	}
	return s
}

// serving keeps the gRPC health service in step, as the node's process does.
func serving(ctx context.Context, node *cluster.Node, calls *rpc.Server) error {
	for {
		changed := node.ReadinessChanged()
		calls.SetServing(len(node.Reasons()) == 0)
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	return l
}

// await waits until the node is ready (kind empty), or says over HTTP that it is not, for a reason of the kind, and NOT_SERVING over
// gRPC.
func (s *shown) await(kind string) {
	s.t.Helper()
	conn, err := grpc.NewClient(s.grpc, grpc.WithTransportCredentials(insecure.NewCredentials()))
	errtest.Must(s.t, err)
	defer conn.Close()
	code, text, state := http.StatusOK, "ready\n", healthv1.HealthCheckResponse_SERVING
	if kind != "" {
		code, text, state = http.StatusServiceUnavailable, kind+": ", healthv1.HealthCheckResponse_NOT_SERVING
	}
	clustertest.Until(s.t, "/readyz and gRPC health say "+text, func() bool {
		r, err := http.Get("http://" + s.http + "/readyz")
		if err != nil {
			return false
		}
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		h, errHealth := healthv1.NewHealthClient(conn).Check(deadline(s.t), &healthv1.HealthCheckRequest{})
		return err == nil && errHealth == nil && r.StatusCode == code && strings.Contains(string(body), text) && h.GetStatus() == state
	})
}

// TestNotReadyWhileRestoringAndReplaying holds a node in the restore of its snapshot, then in the replay of its log.
func TestNotReadyWhileRestoringAndReplaying(t *testing.T) {
	open := make(chan struct{})
	close(open)
	dir := t.TempDir()
	s := show(t, dir, open, open)
	s.await("")
	clustertest.Until(t, "there is a snapshot", func() bool {
		found, err := filepath.Glob(filepath.Join(dir, "snapshots", "*", "meta.json"))
		return err == nil && len(found) > 0 && !strings.HasSuffix(filepath.Dir(found[0]), ".tmp")
	})
	s.stop()
	restore, apply := make(chan struct{}), make(chan struct{})
	s = show(t, dir, restore, apply)
	s.await("restoring")
	close(restore)
	s.await("replaying")
	close(apply)
	s.await("")
	s.node.Drain()
	s.await("draining")
	s.stop()
}

// TestRestoringNodeVotes starts a node that needs long to restore its snapshot, and then another one. The two are a majority: the other one leads, not
// the one that was there first, and what they commit is applied when the snapshot is restored. When the leader fails, the third one gets the vote.
func TestRestoringNodeVotes(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	open := make(chan struct{})
	close(open)
	restore := make(chan struct{})
	var held atomic.Bool
	c := clustertest.New(t, clustertest.Options{Config: smallSnapshots, Machine: func(m *clustertest.Member, sm *fsm.FSM) cluster.StateMachine {
		if m.Index == 0 && held.Load() {
			return &gatedMachine{sm, restore, open}
		}
		return sm
	}, Deps: func(_ *clustertest.Member, d *cluster.Deps) {
		if held.Load() {
			d.Discovery = struct{ cluster.Discovery }{d.Discovery} // so that Start does not wait for the gossip, which begins after the restore
		}
	}})
	release := sync.OnceFunc(func() { close(restore) })
	t.Cleanup(release) // the node cannot stop before
	slow, quick, last := c.Member(0), c.Member(1), c.Member(2)
	var seq uint64
	fillUntilSnapshots(t, c, slow, &seq)
	for _, m := range c.Members() {
		m.Stop()
	}
	held.Store(true)
	slow.Start()
	c.Until("the node votes", func() bool {
		_, err := slow.Node().ServeTerm(slow.Node().ClusterID())
		return err == nil
	})
	quick.Start()
	c.WaitReady(quick)
	if !quick.Node().IsLeader() || slow.Node().State() != "starting" {
		t.Errorf("the node that restores is %s, the other %s", slow.Node().State(), quick.Node().State())
	}
	for range 200 { // more than Raft can queue for the state machine
		seq++
		putLease(t, c, seq, int(seq)*3, 3)
	}
	c.Until("the node that restores would forward calls to the leader", func() bool {
		m, _ := slow.Node().Leader()
		return m.ID == quick.Node().ID() && m.GRPCAddress == quick.GRPCAddress()
	})
	last.Start()
	c.WaitReady(last)
	c.Cut(quick.Index, slow.Index) // so that the log of the last one has no fewer entries
	seq++
	putLease(t, c, seq, int(seq)*3, 3)
	quick.Kill()
	c.Leader(last)
	release()
	quick.Start()
	for _, m := range c.Members() {
		c.WaitReady(m)
	}
	c.RequireSameState()
}
