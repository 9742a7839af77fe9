package systemtest

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// These are the git commits of earlier releases.
const (
	lastRelease   = "137a5bff" // nodes and agents of this release work with new nodes during an upgrade
	releaseBefore = "d53de8c6" // the newest release whose data must be converted
	firstRelease  = "6f0941c"  // this release has no Debian package
)

// TestRollingUpgrade upgrades a cluster from the last release, one node after the other and the leader last. Requestors ask and feeders send leases
// all the time. The first node is downgraded once, which must be possible until all nodes are upgraded. An upgraded node becomes the leader before the
// last node is upgraded.
//
// An agent of the last release feeds the cluster in each phase: with old nodes, with mixed nodes under an old and a new leader, and with new nodes.
// Then the stanzas move from the nodes' files into the policy, and a node joins with an empty data directory. A conflict between two sources must
// still be listed at the end.
func TestRollingUpgrade(t *testing.T) {
	former := formerBinary(t, lastRelease)
	c := startConfigured(t, localcluster.Config{Binary: former, Dir: t.TempDir(), Nodes: 3, Set: []string{rollingDrain, "bulk.max_connections=100"}})
	l := startLoad(t, c, 10*time.Minute)
	leader := leaderOf(t, c)
	replace := func(n *localcluster.Node, binary string) {
		n.Replace(binary)
		restart(t, n, n == leader)
	}
	order := leaderLast(c, leader)
	pushTo(t, c, "red", `{"address":"192.0.2.9","mac":"02:00:00:00:00:01","valid":7200}`)
	pushTo(t, c, "blue", `{"address":"192.0.2.9","mac":"02:00:00:00:00:02","valid":7200}`)
	l.others = map[string]string{"192.0.2.9": listed(t, leader)["192.0.2.9"]}
	replace(order[0], clitest.Binary(t))
	replace(order[0], former)
	said := startFormerAgent(t, former, c)
	said()
	for _, n := range order {
		if n == leader {
			said()
			pushIPv4(t, c) // the leader still runs the old version
			handLeadershipTo(t, order[0])
			said()
			pushIPv4(t, c)
		}
		replace(n, clitest.Binary(t))
	}
	awaitLevel(t, c, fsm.MaxLevel)
	said()
	pushIPv4(t, c)
	moveStanzas(t, c)
	for range roundsOf(t, 1) {
		restart(t, leaderOf(t, c), true)
	}
	l.finish()
	joinEmpty(t, c, leaderLast(c, leaderOf(t, c))[0])
	for _, n := range c.Nodes {
		out, err := exec.Command(clitest.Binary(t), "bindings", "--conflicts", "--cluster", n.GRPC).CombinedOutput()
		if !strings.Contains(string(out), "192.0.2.9") {
			t.Errorf("%s has lost the conflict from before the upgrade: %v\n%s", n.Name, err, out)
		}
	}
}

// joinEmpty lets a node join again with an empty data directory. It checks that the node gets the state of the other nodes.
func joinEmpty(t *testing.T, c *localcluster.Cluster, n *localcluster.Node) {
	t.Helper()
	errtest.Must(t, n.Stop(stopTime))
	requireRejoins(t, c, n, len(listed(t, without(c.Nodes, n)[0])))
}

// TestGoingBack downgrades a node to the last release, while the node's log has entries that the current version wrote. That node then becomes the
// leader, and sends these entries to a follower. The follower must keep the entries when it restarts with either version.
func TestGoingBack(t *testing.T) {
	t.Parallel()
	former := formerBinary(t, lastRelease)
	c := startConfigured(t, localcluster.Config{Binary: former, Dir: t.TempDir(), Nodes: 3, Set: []string{"drain={delay: 0s, timeout: 1s}"}})
	order := leaderLast(c, leaderOf(t, c))
	back, behind := order[0], order[1]
	startAs := func(n *localcluster.Node, binary string) {
		t.Helper()
		errtest.Must(t, n.Kill()) // a clean stop could replace the log entries with a snapshot
		n.Replace(binary)
		errtest.Must(t, n.Start())
		errtest.Must(t, n.AwaitReady(clitest.Deadline(t, time.Minute)))
	}
	startAs(back, clitest.Binary(t))
	errtest.Must(t, behind.Kill())
	const address = "2001:db8:ffff::1"
	push := exec.Command(former, "feed", "push", "--give-up", "1m", "--source", "former", "--cluster", back.GRPC)
	push.Stdin = strings.NewReader(`{"address":"` + address + `","duid":"0003000102000000ff01","iaid":1,"valid":7200}` + "\n")
	if out, err := push.CombinedOutput(); err != nil {
		t.Fatalf("push: %v\n%s", err, out)
	}
	startAs(back, former)
	handLeadershipTo(t, back)
	for _, binary := range []string{clitest.Binary(t), former, clitest.Binary(t)} {
		startAs(behind, binary)
		for _, n := range c.Nodes {
			if _, ok := listed(t, n)[address]; !ok {
				t.Fatalf("%s lacks the lease after %s has started as %s", n.Name, behind.Name, binary)
			}
		}
	}
	requireSameState(t, c)
}

// handLeadershipTo makes a node the leader. It tries again, because under load a node may take too long to win the election.
func handLeadershipTo(t *testing.T, n *localcluster.Node) {
	t.Helper()
	ctx, admin := clitest.Deadline(t, time.Minute), adminOf(t, n)
	clitest.Until(t, ctx, n.Name+" leads", func() bool {
		if r, err := admin.Status(ctx, &adminv1.StatusRequest{}); err == nil && r.GetLeader() == n.Name {
			return true
		}
		_, err := admin.TransferLeadership(ctx, &adminv1.TransferLeadershipRequest{To: n.Name})
		if err != nil {
			t.Log(err)
		}
		return err == nil
	})
}

// pushIPv4 pushes the end of an IPv4 lease. This changes none of the leases that the test's background load checks.
func pushIPv4(t *testing.T, c *localcluster.Cluster) {
	t.Helper()
	pushTo(t, c, "ipv4", `{"change":"end","address":"192.0.2.7","reason":"released"}`)
}

func pushTo(t *testing.T, c *localcluster.Cluster, source, line string) {
	t.Helper()
	push := exec.Command(clitest.Binary(t), "feed", "push", "--give-up", "1m", "--source", source, "--cluster", strings.Join(c.GRPC(), ","))
	push.Stdin = strings.NewReader(line + "\n")
	if said, err := push.CombinedOutput(); err != nil {
		t.Errorf("push to %s: %v\n%s", source, err, said)
	}
}

// leaderLast is the nodes with the leader at the end.
func leaderLast(c *localcluster.Cluster, leader *localcluster.Node) []*localcluster.Node {
	out := slices.Clone(c.Nodes)
	slices.SortStableFunc(out, func(a, b *localcluster.Node) int {
		switch leader {
		case a:
			return 1
		case b:
			return -1
		}
		return 0
	})
	return out
}

// awaitLevel waits until every node uses a format level.
func awaitLevel(t *testing.T, c *localcluster.Cluster, level uint32) {
	t.Helper()
	ctx := clitest.Deadline(t, time.Minute)
	clitest.Until(t, ctx, fmt.Sprintf("all nodes use format level %d", level), func() bool {
		r, err := adminOf(t, c.Nodes[0]).Status(ctx, &adminv1.StatusRequest{})
		if err != nil || len(r.GetNodes()) != len(c.Nodes) {
			return false
		}
		for _, n := range r.GetNodes() {
			if n.GetFormatLevel() != level {
				return false
			}
		}
		return true
	})
	t.Logf("all nodes use format level %d", level)
}
