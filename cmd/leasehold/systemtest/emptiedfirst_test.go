package systemtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/localcluster"
)

// TestEmptiedFirstNodeJoinsAgain grows a cluster from one node, whose cluster.join names only itself. Then the node's data directory is emptied as
// docs/recovery.md says, with cluster.bootstrap_expect: 0: it creates no second cluster, but joins the others.
func TestEmptiedFirstNodeJoinsAgain(t *testing.T) {
	t.Parallel()
	c, err := localcluster.New(localcluster.Config{Binary: clitest.Binary(t), Dir: t.TempDir(), Nodes: 1, Set: quick})
	clitest.Must(t, err)
	t.Cleanup(func() { clitest.Must(t, c.Close()) })
	first := c.Nodes[0]
	cfg, _, err := config.Load(first.Config, nil)
	clitest.Must(t, err)
	clitest.Must(t, first.Configure(fmt.Sprintf("cluster.join=[%q]", cfg.Gossip.Listen)))
	clitest.Must(t, c.Start(clitest.Deadline(t, time.Minute)))
	for range 2 {
		requirePromotion(t, c, addNode(t, c).ID)
	}
	feedAll(t, c.GRPC(), 500)
	clitest.Must(t, first.Stop(time.Minute))
	clitest.Must(t, first.Wipe())
	clitest.Must(t, first.Configure("cluster.bootstrap_expect=0"))
	clitest.Must(t, first.Start())
	clitest.Must(t, first.AwaitReady(clitest.Deadline(t, time.Minute)))
	requireSame(t, c, 500)
}
