package cluster_test

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// requireAnswers ends the test unless Raft answers everybody; all nodes have stopped. It reads the stacks of the whole process, so the test
// must not run in parallel with others.
func requireAnswers(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	for _, m := range c.Members() {
		if err := m.Err(); err != nil {
			t.Errorf("node %d: %v", m.Index, err)
		}
	}
	var waiting []string
	defer func() {
		if len(waiting) > 0 {
			t.Log(strings.Join(waiting, "\n\n"))
		}
	}()
	c.Until("Raft has answered everybody", func() bool {
		stacks := make([]byte, 8<<20)
		all := strings.Split(string(stacks[:runtime.Stack(stacks, true)]), "\n\n")
		waiting = slices.DeleteFunc(all, func(s string) bool { return !strings.Contains(s, "raft.(*deferError).Error(") })
		return len(waiting) == 0
	})
}

// TestStopAnswersEverybody stops a new leader whose Raft has not yet looked at two requests: to say whether everything before its term is applied,
// and to hand over leadership.
func TestStopAnswersEverybody(t *testing.T) {
	slowtest.Skip(t)
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections})
	next, release := c.Followers()[0], make(chan struct{})
	node := next.Node()
	held := node.HoldNextTerm(release)
	if _, err := c.Leader().Node().TransferLeadership(deadline(t), node.ID()); err != nil {
		t.Fatal(err)
	}
	<-held
	var asking sync.WaitGroup
	asking.Go(func() { _, _ = node.TransferLeadership(deadline(t), "") }) // to whom, and whether, does not matter
	c.Until("the new leader hands over", node.HandsOver)
	asking.Go(next.Stop)
	c.Until("the node waits for Raft, or has shut it down", func() bool { return node.AwaitsRaft() || node.State() == "stopped" })
	close(release)
	asking.Wait()
	for _, m := range c.Members() {
		m.Stop()
	}
	requireAnswers(t, c)
}

// TestStopInTurn stops the nodes of a cluster one after the other while everything that Raft is asked for goes on: entries, snapshots, changes of
// the membership and of the leader.
func TestStopInTurn(t *testing.T) {
	c := clustertest.New(t, clustertest.Options{Config: func(_ int, c *cluster.Config) { c.ShutdownTimeout = clustertest.Patience }})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	const id = "01234567-89ab-4def-8123-456789abcdef"
	var asking sync.WaitGroup
	for _, ask := range []func(*cluster.Node) error{ // all of them fail again and again
		func(n *cluster.Node) error {
			p, err := n.Propose(ctx, lease(t, 1, 1, 0, 1, 3600))
			if err == nil {
				_, err = p.Wait(ctx)
			}
			return err
		},
		func(n *cluster.Node) error {
			s, err := n.Snapshot(ctx, false)
			if err == nil {
				err = s.Close()
			}
			return err
		},
		func(n *cluster.Node) error {
			_, err := n.Join(ctx, cluster.JoinRequest{ID: id, Name: "x", RaftAddress: "127.0.0.1:1", GRPCAddress: "x:1"})
			return err
		},
		func(n *cluster.Node) error { return n.Remove(ctx, id) },
		func(n *cluster.Node) error {
			_, err := n.TransferLeadership(ctx, "")
			return err
		},
	} {
		for _, m := range c.Members() {
			asking.Go(func() {
				for ctx.Err() == nil {
					_ = ask(m.Node())
					runtime.Gosched()
				}
			})
		}
	}
	for _, m := range c.Members() {
		m.Stop()
	}
	cancel()
	asking.Wait()
	requireAnswers(t, c)
}
