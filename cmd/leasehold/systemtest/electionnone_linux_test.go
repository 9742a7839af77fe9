package systemtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/synthetic"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const othersCauseElections = "other tests on the machine could cause an election"

// TestNoElectionUnderLoad: the leader stays under full ingest, while other programs keep every processor busy and disks stall for 300 ms now
// and then: that of each node in turn, then all at once. LEASEHOLD_SOAK says for how long.
func TestNoElectionUnderLoad(t *testing.T) {
	slowtest.SkipUnlessLong(t, othersCauseElections)
	needMounts(t, "mkfs.ext4", "mount")
	span, images := clustertest.SoakFor(t, 30*time.Second), t.TempDir()
	c := onDisks(t, 3, func(t *testing.T, dir string) { mountImage(t, filepath.Join(images, filepath.Base(dir)), dir, 16<<30) })
	awaitLevel(t, c, fsm.MaxLevel)
	leader, term := leaderOf(t, c), termOf(t, c.Nodes[0])
	for range runtime.NumCPU() {
		busy := exec.Command("sh", "-c", "while kill -0 $PPID; do :; done") // ends with the test's process, however that ends
		errtest.Must(t, busy.Start())
		t.Cleanup(func() { _, _ = busy.Process.Kill(), busy.Wait() })
	}
	stopFeeding := feedAlways(t, c)
	var stalls []time.Duration
	disks := [][]*localcluster.Node{c.Nodes[:1], c.Nodes[1:2], c.Nodes[2:], c.Nodes}
	for begin := time.Now(); time.Since(begin) < span || len(stalls) < len(disks); {
		<-time.After(2 * time.Second) // the cluster runs under load between two stalls
		stalls = append(stalls, stall(t, disks[len(stalls)%len(disks)], 300*time.Millisecond))
	}
	t.Logf("%d leases acknowledged; %d stalls of %v to %v", stopFeeding(), len(stalls), slices.Min(stalls), slices.Max(stalls))
	for _, n := range c.Nodes {
		slow := slowWrites(t, n, "leader") + slowWrites(t, n, "follower")
		t.Logf("%s: %d writes of its log took more than 256 ms", n.Name, slow)
		if slow == 0 {
			t.Errorf("%s has not noticed a stall", n.Name)
		}
	}
	if now := termOf(t, leader); now != term {
		for _, n := range c.Nodes {
			t.Logf("the log of %s:\n%s", n.Name, logOf(t, n))
		}
		t.Errorf("the cluster is in term %d, was in %d: there was an election", now, term)
	}
}

// feedAlways feeds as fast as the cluster takes it, until the function that it returns is called. That returns how many leases were acknowledged.
func feedAlways(t *testing.T, c *localcluster.Cluster) (stop func() uint64) {
	ctx, cancel := context.WithCancel(t.Context())
	source := generated(t, 200_000, 1)
	agent := newAgent(t, c, "always", restated{source})
	var feeding sync.WaitGroup
	feeding.Go(func() {
		if err := agent.Run(ctx); ctx.Err() == nil {
			t.Errorf("the feeder has ended: %v", err)
		}
	})
	t.Cleanup(feeding.Wait)
	return func() uint64 {
		cancel()
		feeding.Wait()
		return agent.Totals().Leases
	}
}

// restated states all leases again and again, without a pause.
type restated struct{ *synthetic.Source }

func (r restated) Run(ctx context.Context, sink feed.Sink) (err error) {
	for err == nil {
		err = r.Source.Run(ctx, sink)
	}
	return err
}

// stall has all writes to the file systems of nodes wait for d, and returns how long the longest stall really was. It does not run the program
// fsfreeze, whose start on a busy machine would make the stall longer.
func stall(t *testing.T, nodes []*localcluster.Node, d time.Duration) time.Duration {
	t.Helper()
	const fifreeze, fithaw = 0xc0045877, 0xc0045878 // linux/fs.h
	var all sync.WaitGroup
	errs, took := make([]error, len(nodes)), make([]time.Duration, len(nodes))
	for i, n := range nodes {
		dir, err := os.Open(dataOf(n))
		errtest.Must(t, err)
		defer dir.Close()
		all.Go(func() {
			begin := time.Now() // writes wait from now on, also while the file system is synced
			if errs[i] = unix.IoctlSetInt(int(dir.Fd()), fifreeze, 0); errs[i] == nil {
				<-time.After(d - time.Since(begin)) // how long the disk stalls
				errs[i] = unix.IoctlSetInt(int(dir.Fd()), fithaw, 0)
			}
			took[i] = time.Since(begin)
		})
	}
	all.Wait()
	errtest.Must(t, errors.Join(errs...))
	return slices.Max(took).Round(time.Millisecond)
}

// slowWrites is how many writes of its log a node has measured at more than 256 ms, as leader or as follower.
func slowWrites(t *testing.T, n *localcluster.Node, role string) int {
	t.Helper()
	name := "leasehold_raft_" + role + "_write_duration_seconds"
	_, metrics := httpGet(clitest.Deadline(t, time.Minute), n, "/metrics") // once: the node goes on writing
	upTo := func(bound string) float64 {
		_, rest, _ := strings.Cut(metrics, name+`_bucket{le="`+bound+`"} `)
		value, _, _ := strings.Cut(rest, "\n")
		count, err := strconv.ParseFloat(value, 64)
		errtest.Must(t, err)
		return count
	}
	return int(upTo("+Inf") - upTo("0.256"))
}

// settle waits until all nodes are ready and use their newest format level, and then for newLeaderTime.
func (c *nsCluster) settle(t *testing.T) {
	t.Helper()
	ctx := clitest.Deadline(t, time.Minute)
	clitest.Until(t, ctx, "all nodes are ready, at their newest format level", func() bool {
		r, err := c.Nodes[0].Admin(t).Status(ctx, &adminv1.StatusRequest{})
		return err == nil && len(r.GetNodes()) == len(c.Nodes) && !slices.ContainsFunc(r.GetNodes(), func(n *adminv1.NodeStatus) bool {
			return !n.GetReady() || n.GetFormatLevel() != n.GetMaxFormatLevel()
		})
	})
	<-time.After(newLeaderTime) // until then the followers give a new leader more time to answer
}

// requireNoElection fails if there is an election during a fault, or when the cluster becomes whole again after it.
func (c *nsCluster) requireNoElection(t *testing.T, fault func(leader *nsNode)) {
	t.Helper()
	terms := func() (all []uint64) {
		c.settle(t)
		for _, n := range c.Nodes {
			r, err := n.Admin(t).Status(clitest.Deadline(t, time.Minute), &adminv1.StatusRequest{})
			errtest.Must(t, err)
			all = append(all, r.GetTerm())
		}
		return all
	}
	before := terms()
	fault(c.Leader(t))
	if after := terms(); !slices.Equal(before, after) {
		for _, n := range c.Nodes {
			t.Logf("the log of %s:\n%s", n.Name, n.Output())
		}
		t.Errorf("the nodes are in terms %v, were in %v: there was an election", after, before)
	}
}

// TestNoElectionByARejectedFollower: the leader's firewall resets all connections of one follower, also those that are open. To that follower
// the leader looks dead.
func TestNoElectionByARejectedFollower(t *testing.T) {
	slowtest.SkipUnlessLong(t, othersCauseElections)
	c := startNSCluster(t, 3)
	c.requireNoElection(t, func(leader *nsNode) {
		for _, rejected := range without(c.Nodes, leader) { // each in turn: one of them is the first candidate
			leader.Host.Run("nft", fmt.Sprintf(`table inet firewall {
	chain input {
		type filter hook input priority 0;
		ip6 saddr %[1]s meta l4proto tcp reject with tcp reset
		ip6 saddr %[1]s meta l4proto udp reject
	}
}`, rejected.Host.Addr))
			<-time.After(20 * time.Second) // no election may happen during this time
			ctx := clitest.Deadline(t, time.Minute)
			if _, err := rejected.Host.Dial(ctx, net.Dialer{}, "tcp", leader.GRPC); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("%s connects to the leader: %v, want a refusal", rejected.Name, err)
			}
			if err := rejected.Ready(ctx); err == nil {
				t.Errorf("%s is ready: it still hears the leader", rejected.Name)
			}
			leader.Host.Run("nft", "delete table inet firewall")
			c.settle(t)
		}
	})
}

// TestNoElectionByARejectedPort: the leader's firewall resets all connections to Raft's port, but those that the leader has opened go on.
func TestNoElectionByARejectedPort(t *testing.T) {
	slowtest.SkipUnlessLong(t, othersCauseElections)
	startNSCluster(t, 3).requireNoElection(t, func(leader *nsNode) {
		leader.Host.Run("nft", "add table inet f; add chain inet f in { type filter hook input priority 0; }; add rule inet f in tcp dport 5471 reject with tcp reset")
		<-time.After(5 * time.Second) // no election may happen during this time
		leader.Host.Run("nft", "delete table inet f")
	})
}

// TestNoElectionWithDelay: with the default configuration and 40 ms of delay in each direction, the leader stays, at rest and under ingest.
// So does the next one after a handover, although the connections for its probes have to be made first.
func TestNoElectionWithDelay(t *testing.T) {
	slowtest.SkipUnlessLong(t, othersCauseElections)
	const delay = 40 * time.Millisecond
	c := newNSCluster(t, 3)
	c.Lab.Delay(delay, c.Lab.Hosts()...)
	for _, n := range c.Nodes {
		n.Start()
	}
	c.AwaitReady(t)
	begin := time.Now()
	conn, err := c.Nodes[0].Host.Dial(t.Context(), net.Dialer{}, "tcp", c.Nodes[1].GRPC)
	errtest.Must(t, err)
	conn.Close()
	if took := time.Since(begin); took < 2*delay {
		t.Fatalf("a connection between nodes is made in %v: there is no delay", took)
	}
	feeder := c.Lab.Host("feeder")
	c.requireNoElection(t, func(*nsNode) {
		<-time.After(clustertest.SoakFor(t, 10*time.Second)) // no election may happen while the cluster is idle
		errtest.Must(t, c.newAgent(t, feeder, "far", generated(t, 200_000, 1)).Run(clitest.Deadline(t, 2*time.Minute)))
	})
	c.Lead(t, without(c.Nodes, c.Leader(t))[0])
	c.settle(t)
	for _, n := range c.Nodes {
		if strings.Contains(n.Output(), "a majority has lost the leader") {
			t.Errorf("%s has stood for election early; its log:\n%s", n.Name, n.Output())
		}
	}
}
