package systemtest

import (
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// stopTime is how long a node may take to stop in order.
const stopTime = 30 * time.Second

// rollingDrain has the default delay. A leader that stops ends a feeder's session twice: when it hands over, and after the delay. With a short delay,
// the second end can hit the retry after the first.
const rollingDrain = "drain={delay: 5s, timeout: 2s}"

// restart stops a node in order, and starts it again once it has ended.
func restart(t *testing.T, n *localcluster.Node, leads bool) {
	t.Helper()
	began := time.Now()
	errtest.Must(t, n.Stop(stopTime))
	stopped := time.Now()
	errtest.Must(t, n.Start())
	errtest.Must(t, n.AwaitReady(clitest.Deadline(t, time.Minute)))
	t.Logf("%s restarted (leader: %v): stopped in %v, ready %v later", n.Name, leads, stopped.Sub(began).Round(time.Millisecond), time.Since(stopped).Round(time.Millisecond))
}

// leaderOf is the node that leads, as the first one says.
func leaderOf(t *testing.T, c *localcluster.Cluster) *localcluster.Node {
	t.Helper()
	var leader *localcluster.Node
	ctx := clitest.Deadline(t, time.Minute)
	clitest.Until(t, ctx, "there is a leader", func() bool {
		r, err := adminOf(t, c.Nodes[0]).Status(ctx, &adminv1.StatusRequest{})
		if err != nil {
			return false
		}
		for _, n := range c.Nodes {
			if n.Name == r.GetLeader() {
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}

// TestRollingRestart stops and starts all nodes, one after the other, the leader among them, while requestors ask and feeders
// feed all the time.
func TestRollingRestart(t *testing.T) {
	c := startCluster(t, 3, rollingDrain, "bulk.max_connections=100")
	l := startLoad(t, c, 10*time.Minute)
	for range roundsOf(t, 1) {
		for _, n := range c.Nodes {
			restart(t, n, n == leaderOf(t, c))
		}
	}
	l.finish()
}
