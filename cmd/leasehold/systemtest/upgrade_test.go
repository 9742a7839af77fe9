package systemtest

import (
	"fmt"
	"os"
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
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// oldestVersion is the commit of the oldest version that can be upgraded from: its log entries and snapshots are of format level 1.
const oldestVersion = "5469eb0"

// firstRelease is the commit of 0.1.0, which has neither packages nor TLS between nodes.
const firstRelease = "6f0941c"

// The format levels from which a cluster keeps a policy, and IPv4 leases.
const (
	policyLevel = 8
	ipv4Level   = 9
)

// releases are the commits of all releases. Their nodes and agents work beside new nodes while a cluster is upgraded.
func releases() []string {
	return []string{firstRelease, "3a04e583", "92378d31", "847b5894", "ab3d144d", "4fb8bb22", "d53de8c6", "137a5bff"}
}

// formerVersions are the commits that a cluster is upgraded from: LEASEHOLD_UPGRADE_FROM, such as oldestVersion, or else every release.
func formerVersions() []string {
	if from := os.Getenv("LEASEHOLD_UPGRADE_FROM"); from != "" {
		return strings.Fields(from)
	}
	return releases()
}

// TestRollingUpgrade replaces the version that all nodes run, one node after the other and the leader last, while requestors ask
// and feeders feed all the time. The first node goes back once: that must be possible until all have been replaced. Then the
// cluster uses the new format, the stanzas of the nodes' files move into its policy, and it goes on.
//
// The leader is the last because the oldest version hands leadership over only after it has refused its feeders, which then try
// twice unless the nodes that they go to are new. From a release on, a new node leads before the last one is replaced, and an agent of
// the release feeds the old cluster, the mixed one under either leader, and the new one.
func TestRollingUpgrade(t *testing.T) {
	for _, from := range formerVersions() {
		t.Run(from, func(t *testing.T) {
			former := formerBinary(t, from)
			c := startConfigured(t, localcluster.Config{Binary: former, Dir: t.TempDir(), Nodes: 3, Set: []string{"drain={delay: 1s, timeout: 2s}", "bulk.max_connections=100"}})
			l := startLoad(t, c, 10*time.Minute)
			leader := leaderOf(t, c)
			replace := func(n *localcluster.Node, binary string) {
				n.Replace(binary)
				restart(t, n, n == leader)
			}
			order := leaderLast(c, leader)
			formerLevel, refusalOfIPv4 := formatLevel(t, leader), ingestv1.NeedsUpgrade
			if formerLevel >= ipv4Level {
				refusalOfIPv4 = ""
			}
			replace(order[0], clitest.Binary(t))
			replace(order[0], former)
			said := func() {}
			if from != oldestVersion {
				said = startFormerAgent(t, former, c)
			}
			said()
			for _, n := range order {
				if n == leader && from != oldestVersion {
					said()
					if formerLevel < policyLevel {
						requireUpgradeNamed(t, c, n)
					}
					pushIPv4(t, c, refusalOfIPv4) // under the old leader
					handLeadershipTo(t, order[0])
					said()
					pushIPv4(t, c, refusalOfIPv4)
				}
				replace(n, clitest.Binary(t))
			}
			awaitLevel(t, c, fsm.MaxLevel)
			said()
			pushIPv4(t, c, "")
			moveStanzas(t, c)
			for range roundsOf(t, 1) {
				restart(t, leaderOf(t, c), true)
			}
			l.finish()
		})
	}
}

// TestGoingBack has a node go back to a release with log entries that this version wrote, and then lead. A release does not know the trailer
// of such an entry, and sends it on. The follower that gets these entries must keep them through restarts with either version.
func TestGoingBack(t *testing.T) {
	t.Parallel()
	for _, release := range formerVersions() {
		t.Run(release, func(t *testing.T) {
			former := formerBinary(t, release)
			c := startConfigured(t, localcluster.Config{Binary: former, Dir: t.TempDir(), Nodes: 3, Set: []string{"drain={delay: 0s, timeout: 1s}"}})
			order := leaderLast(c, leaderOf(t, c))
			back, behind := order[0], order[1]
			startAs := func(n *localcluster.Node, binary string) {
				t.Helper()
				errtest.Must(t, n.Kill()) // so that no snapshot takes the place of the entries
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
		})
	}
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

// formatLevel returns the highest format level that any node of n's cluster reads; 0 if their version does not report one.
func formatLevel(t *testing.T, n *localcluster.Node) (level uint32) {
	t.Helper()
	ctx, admin := clitest.Deadline(t, time.Minute), adminOf(t, n)
	whenLed(t, ctx, "status of "+n.Name, func() error {
		r, err := admin.Status(ctx, &adminv1.StatusRequest{})
		for _, node := range r.GetNodes() {
			level = max(level, node.GetMaxFormatLevel())
		}
		return err
	})
	return level
}

// pushIPv4 feeds the end of an IPv4 lease, which changes nothing that the load looks at, and wants it refused with a text, or else taken.
func pushIPv4(t *testing.T, c *localcluster.Cluster, refusal string) {
	t.Helper()
	push := exec.Command(clitest.Binary(t), "feed", "push", "--give-up", "1m", "--source", "ipv4", "--cluster", strings.Join(c.GRPC(), ","))
	push.Stdin = strings.NewReader(`{"change":"end","address":"192.0.2.7","reason":"released"}` + "\n")
	if said, err := push.CombinedOutput(); (err == nil) != (refusal == "") || !strings.Contains(string(said), refusal) {
		t.Errorf("push of IPv4: %v, want the refusal %q:\n%s", err, refusal, said)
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
