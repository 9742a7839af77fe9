package systemtest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestNewNodeJoinsTheClusterThatIsMeant: a line of join was copied from production's configuration to staging's, so each hears the
// other's gossip. A new node of either joins its own, whichever ids were drawn, and one that is told of both joins none.
func TestNewNodeJoinsTheClusterThatIsMeant(t *testing.T) {
	t.Parallel()
	production, staging := startCluster(t, 1, quick...), startCluster(t, 1, quick...)
	copied := "cluster.join=[" + gossipOf(t, production) + "]"
	for _, c := range []*localcluster.Cluster{production, staging} {
		errtest.Must(t, c.Nodes[0].Stop(time.Minute))
		errtest.Must(t, c.Nodes[0].Configure(copied))
		errtest.Must(t, c.Nodes[0].Start())
		errtest.Must(t, c.Nodes[0].AwaitReady(clitest.Deadline(t, time.Minute)))
	}
	ids := map[string]bool{}
	for _, c := range []*localcluster.Cluster{production, staging} {
		id := otherClusterOf(t, c)
		ids[id] = true
		patient{t: t, cluster: c.GRPC()}.await(true, "warning other-cluster", id)
		added := addNode(t, c)
		var s statusReport
		requireJSON(t, &s, "status", "--json", "--cluster="+added.GRPC)
		if len(s.Nodes) != 2 || s.ClusterID == id {
			t.Errorf("the new node joined cluster %s with %d nodes, want 2 and not the cluster %s", s.ClusterID, len(s.Nodes), id)
		}
		log, err := c.Nodes[0].Log()
		errtest.Must(t, err)
		if got := strings.Count(log, "nodes of another cluster are in this cluster's gossip"); got != 1 {
			t.Errorf("the log tells %d times of the other cluster, want once:\n%s", got, log)
		}
	}
	torn, err := production.Add(append([]string{fmt.Sprintf("cluster.join=[%s, %s]", gossipOf(t, production), gossipOf(t, staging))}, quick...)...)
	errtest.Must(t, err)
	errtest.Must(t, torn.Start())
	var says string
	defer func() {
		if t.Failed() {
			t.Logf("it says: %s", says)
		}
	}()
	clitest.Until(t, clitest.Deadline(t, time.Minute), "it says that both are named", func() bool {
		_, _, says = clitest.Run(t, "ready", "--http="+torn.HTTP)
		for id := range ids {
			if !strings.Contains(says, id) {
				return false
			}
		}
		return strings.Contains(says, "cluster.join") && strings.Contains(says, production.Nodes[0].GRPC) && strings.Contains(says, staging.Nodes[0].GRPC)
	})
}

// gossipOf is where the first node of a cluster gossips.
func gossipOf(t *testing.T, c *localcluster.Cluster) string {
	t.Helper()
	cfg, _, err := config.Load(c.Nodes[0].Config, nil)
	errtest.Must(t, err)
	return fmt.Sprintf("%q", cfg.Gossip.Listen)
}

// otherClusterOf is the id of the cluster that a cluster hears besides itself, once its log has told of it.
func otherClusterOf(t *testing.T, c *localcluster.Cluster) string {
	t.Helper()
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the log tells of the other cluster", func() bool {
		log, err := c.Nodes[0].Log()
		errtest.Must(t, err)
		return strings.Contains(log, "another cluster")
	})
	var s statusReport
	requireJSON(t, &s, "status", "--json", "--cluster="+c.Nodes[0].GRPC)
	if len(s.Others) != 1 || s.Others[0].ClusterID == s.ClusterID || len(s.Others[0].Nodes) == 0 || s.Others[0].Nodes[0].Name != "node1" {
		t.Fatalf("the status tells of other clusters %+v, want one with node1", s.Others)
	}
	return s.Others[0].ClusterID
}
