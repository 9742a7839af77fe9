package cluster_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// killUntilTried kills nodes, and waits until the leader has tried their addresses. Raft logs a broken pipeline's peer without its
// lock, so the race detector would see that line and a change of address collide.
func killUntilTried(c *clustertest.Cluster, members ...*clustertest.Member) {
	for _, m := range members {
		m.Kill()
		var attempts atomic.Int64
		c.Intercept(func(to clustertest.Message) error {
			if to.Kind == clustertest.Heartbeat && to.To == m.Index {
				attempts.Add(1)
			}
			return nil
		})
		c.Until("the leader has tried the old address", func() bool { return attempts.Load() >= 5 })
	}
}

// TestMembersSwapAddresses has two members ask for each other's address, while neither runs there: both stay members. When they then start at the
// addresses that they had, they swap them back.
func TestMembersSwapAddresses(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for name, whole := range map[string]bool{"addresses of Raft": false, "all addresses and names": true} {
		t.Run(name, func(t *testing.T) {
			c := clustertest.New(t, clustertest.Options{Config: func(_ int, c *cluster.Config) { c.MaxStaleness = time.Second }})
			reader := func(c *cluster.Config) { c.NonVoter, c.BootstrapExpect = true, 0 }
			a, b := c.Add(reader), c.Add(reader)
			c.WaitReady(a)
			c.WaitReady(b)
			killUntilTried(c, a, b)
			for _, pair := range [][2]*clustertest.Member{{a, b}, {b, a}} {
				me, other := pair[0], pair[1]
				r := cluster.JoinRequest{ID: me.Node().ID(), Name: me.Node().Name(), RaftAddress: other.RaftAddress(), GRPCAddress: me.GRPCAddress(),
					ClusterID: me.Node().ClusterID(), MaxLevel: fsm.MaxLevel}
				if whole {
					r.Name, r.GRPCAddress = other.Node().Name(), other.GRPCAddress()
				}
				if err := atLeader(t, c, func(n *cluster.Node) error {
					_, err := n.Join(deadline(t), r)
					return err
				}); err != nil {
					t.Fatal(err)
				}
			}
			at := func(m *clustertest.Member) cluster.Member {
				for _, is := range c.Leader().Node().Members() {
					if is.ID == m.Node().ID() {
						return is
					}
				}
				return cluster.Member{}
			}
			if at(a).RaftAddress != b.RaftAddress() || at(b).RaftAddress != a.RaftAddress() {
				t.Fatalf("members %+v, want all five, with %s and %s swapped", c.Leader().Node().Members(), a.RaftAddress(), b.RaftAddress())
			}
			a.Start()
			b.Start()
			c.WaitReady(a)
			c.WaitReady(b)
			for _, m := range []*clustertest.Member{a, b} {
				if is := at(m); is.RaftAddress != m.RaftAddress() || is.GRPCAddress != m.GRPCAddress() || is.Name != m.Node().Name() {
					t.Errorf("node %d is ready as %+v", m.Index, is)
				}
			}
			c.RequireSameState()
		})
	}
}

// TestNewNodeReplacesOneMember has a member move to the address of another, while neither runs. Then a new node joins there: the disk of one of the two
// was wiped. The new node's gRPC address and name tell which one. The other stays a member, because it may still have its data.
func TestNewNodeReplacesOneMember(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for name, movedIsWiped := range map[string]bool{"the one that moved": true, "the one that was there": false} {
		t.Run(name, func(t *testing.T) {
			c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections})
			reader := func(c *cluster.Config) { c.NonVoter, c.BootstrapExpect = true, 0 }
			there, moved := c.Add(reader), c.Add(reader)
			c.WaitReady(there)
			c.WaitReady(moved)
			killUntilTried(c, there, moved)
			join := func(r cluster.JoinRequest) {
				t.Helper()
				r.RaftAddress, r.MaxLevel = there.RaftAddress(), fsm.MaxLevel
				if err := atLeader(t, c, func(n *cluster.Node) error {
					_, err := n.Join(deadline(t), r)
					return err
				}); err != nil {
					t.Fatal(err)
				}
			}
			join(cluster.JoinRequest{ID: moved.Node().ID(), Name: moved.Node().Name(), GRPCAddress: moved.GRPCAddress(), ClusterID: moved.Node().ClusterID()})
			wiped, stays := there.Node(), moved.Node()
			grpc := there.GRPCAddress()
			if movedIsWiped {
				wiped, stays, grpc = stays, wiped, moved.GRPCAddress()
			}
			const id = "3f1c9a52-7d0e-4b6a-9c55-0a8be1f2d7c4"
			join(cluster.JoinRequest{ID: id, Name: wiped.Name(), GRPCAddress: grpc})
			is := map[string]bool{}
			for _, m := range c.Leader().Node().Members() {
				is[m.ID] = true
			}
			if len(is) != 5 || !is[id] || !is[stays.ID()] {
				t.Errorf("members %+v, want the new node in the place of %s, and %s", c.Leader().Node().Members(), wiped.ID(), stays.ID())
			}
		})
	}
}
