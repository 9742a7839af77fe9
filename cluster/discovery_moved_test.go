package cluster_test

import (
	"testing"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// While a node is away, all others move, and then it moves itself: its log has only addresses at which nobody is, and nobody knows its own.
func TestNodeFindsAClusterThatHasMoved(t *testing.T) {
	slowtest.Skip(t)
	c := clustertest.New(t, clustertest.Options{})
	away := c.Add(func(c *cluster.Config) { c.NonVoter = true }) // so that the others have a quorum while one of them moves
	c.WaitReady(away)
	away.Kill()
	for _, m := range c.Members() {
		if m == away {
			continue
		}
		killUntilTried(c, m)
		m.Move()
		m.Start()
		c.WaitReady(m)
		c.Until("the membership has the new address", func() bool {
			for _, known := range c.Leader().Node().Members() {
				if known.ID == m.Node().ID() {
					return known.GRPCAddress == m.GRPCAddress()
				}
			}
			return false
		})
	}
	away.Move()
	away.Start()
	c.WaitReady(away)
	putLease(t, c, 1, 0, 5)
	c.RequireSameState()
}
