package cluster_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestEmptiedFounderWaitsForTheOthers grows a cluster that one node has founded alone. Then that node loses its disk while all others are down. It creates
// no second cluster at once, but waits for the nodes that it is told to join, and joins them when they come.
func TestEmptiedFounderWaitsForTheOthers(t *testing.T) {
	slowtest.Skip(t)
	c := clustertest.New(t, clustertest.Options{Voters: 1})
	first := c.Member(0)
	for range 2 {
		c.WaitReady(c.Add(func(conf *cluster.Config) { conf.BootstrapExpect = 0 }))
	}
	c.Until("all have a vote", func() bool {
		votes := 0
		for _, m := range first.Node().Members() {
			if m.Voter {
				votes++
			}
		}
		return votes == 3
	})
	put(t, c, func() []byte { return lease(t, 1, 1, 0, 10, 3600) })
	id := first.Node().ClusterID()
	for _, m := range c.Members() {
		m.Kill()
	}
	errtest.Must(t, os.RemoveAll(first.Dir))
	first.Start()
	c.Until("the node says whom it waits for", func() bool {
		return strings.Contains(strings.Join(first.Node().Reasons(), ";"), "nobody answers at 127.0.0.1:")
	})
	for _, m := range c.Members()[1:] {
		m.Start()
	}
	c.WaitReady(first)
	c.Until("the node knows its cluster", func() bool { return first.Node().ClusterID() != "" })
	if got := first.Node().ClusterID(); got != id || bindings(t, first) != 10 {
		t.Errorf("the node is in cluster %s with %d bindings, want %s with 10", got, bindings(t, first), id)
	}
}

// TestFirstNodeStartsAlone starts the first node of a cluster before the others, as scripts do: it is ready soon without them.
func TestFirstNodeStartsAlone(t *testing.T) {
	slowtest.Skip(t)
	c := clustertest.Start(t, clustertest.Options{Voters: 1, Config: func(_ int, conf *cluster.Config) { conf.FoundAlone = 2 * time.Second }})
	other := c.Add(func(conf *cluster.Config) { conf.BootstrapExpect = 0 })
	first := c.Member(0)
	for _, m := range c.Members() { // they knew each other for a moment
		m.Kill()
		errtest.Must(t, os.RemoveAll(m.Dir))
	}
	first.Start()
	c.WaitReady(first)
	other.Start()
	c.WaitReady(other)
}
