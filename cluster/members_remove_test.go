package cluster_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestUncommittedRemovalIsNotFinal removes one of five nodes, and only that one gets the entry. It asks whether it was removed, and nobody confirms
// it. Then the others elect another leader, which does not know of the removal: the node is still a member.
func TestUncommittedRemovalIsNotFinal(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Voters: 5, Config: clustertest.SlowElections})
	old, removed := c.Leader(), c.Followers()[0]
	c.Until("the format level is raised", func() bool { return old.FSM().Level() == fsm.MaxLevel }) // until then the leader changes no membership
	var rest []*clustertest.Member
	for _, m := range c.Followers() {
		if m != removed {
			rest = append(rest, m)
		}
	}
	var asked atomic.Bool
	c.Intercept(func(m clustertest.Message) error {
		switch {
		case m.Kind == clustertest.AppendEntries && m.From == old.Index && m.To != removed.Index:
			return clustertest.ErrDropped
		case m.Kind == clustertest.Join && m.From == removed.Index:
			asked.Store(true)
		}
		return nil
	})
	ctx, cancel := context.WithCancel(deadline(t))
	var removing sync.WaitGroup
	removing.Go(func() {
		if err := old.Node().Remove(ctx, removed.Node().ID()); !errors.Is(err, cluster.ErrUnknown) {
			t.Errorf("remove a member without a majority: %v", err)
		}
	})
	c.Until("the node has the entry that removes it", func() bool { return removed.Node().State() == "removed" })
	cancel()
	removing.Wait()
	r := cluster.JoinRequest{ID: removed.Node().ID(), Name: removed.Node().Name(), RaftAddress: removed.RaftAddress(), GRPCAddress: removed.GRPCAddress(),
		Voter: true, ClusterID: removed.Node().ClusterID(), MaxLevel: fsm.MaxLevel}
	soon, cancel := context.WithTimeout(deadline(t), 100*time.Millisecond)
	defer cancel()
	if _, err := old.Node().Join(soon, r); err == nil || errors.Is(err, cluster.ErrRemoved) {
		t.Errorf("the leader says of a removal that is not committed: %v", err)
	}
	c.Until("the node has looked whether it must stay out", func() bool { return asked.Load() || removed.Node().StaysOut() })
	old.Kill()
	c.Leader(rest...)
	c.WaitReady(removed)
	if removed.Node().StaysOut() {
		t.Error("the node stays out of a cluster that it is a member of")
	}
}
