package systemtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestEmptiedFirstNodeJoinsAgain grows a cluster from one node, whose cluster.join names only itself. Then the node's data directory is emptied as
// docs/recovery.md says, with cluster.bootstrap_expect: 0: it creates no second cluster, but joins the others.
func TestEmptiedFirstNodeJoinsAgain(t *testing.T) {
	t.Parallel()
	c, err := localcluster.New(localcluster.Config{Binary: clitest.Binary(t), Dir: t.TempDir(), Nodes: 1, Set: quick})
	errtest.Must(t, err)
	t.Cleanup(func() { errtest.Must(t, c.Close()) })
	first := c.Nodes[0]
	cfg, _, err := config.Load(first.Config, nil)
	errtest.Must(t, err)
	errtest.Must(t, first.Configure(fmt.Sprintf("cluster.join=[%q]", cfg.Gossip.Listen)))
	errtest.Must(t, c.Start(clitest.Deadline(t, time.Minute)))
	for range 2 {
		requirePromotion(t, c, addNode(t, c).ID)
	}
	feedAll(t, c.GRPC(), 500)
	errtest.Must(t, first.Stop(time.Minute))
	errtest.Must(t, first.Wipe())
	errtest.Must(t, first.Configure("cluster.bootstrap_expect=0"))
	errtest.Must(t, first.Start())
	errtest.Must(t, first.AwaitReady(clitest.Deadline(t, time.Minute)))
	requireSame(t, c, 500)
}
