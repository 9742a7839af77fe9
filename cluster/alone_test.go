package cluster_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// lifetimesAlone waits until the node answers alone, and returns how many leases it gives with each valid lifetime, in whole hours.
func lifetimesAlone(c *clustertest.Cluster, m *clustertest.Member) map[uint32]int {
	c.Until("the node answers alone", m.Node().AnswersAlone)
	v := m.Node().ViewAlone()
	defer v.Release()
	out := map[uint32]int{}
	var client binding.Client
	for cursor := v.Select(binding.Query{}); cursor.Next(&client); {
		_, valid := client.Entries[0].Lifetimes(v.Now())
		out[(valid+1800)/3600]++
	}
	return out
}

func TestIsolatedNodeHandsOverItsLeases(t *testing.T) {
	slowtest.Skip(t)
	c := clustertest.New(t, clustertest.Options{Config: func(i int, c *cluster.Config) {
		if i == 1 {
			c.ReadHold, c.MaxStaleness = time.Second, time.Hour
		}
	}})
	put(t, c, func() []byte { return lease(t, 1, 1, 0, 10, 3600) })
	c.RequireSameState()
	c.Partition([]int{0}, []int{1}, []int{2})
	for i, m := range c.Members() {
		if got := lifetimesAlone(c, m); got[1] != 10 || !has("partial")(m.Node().Reasons()) {
			t.Errorf("node %d gives %v, with the reasons %q", i, got, m.Node().Reasons())
		}
		v := m.Node().ViewAlone()
		if v.Release(); v.Recent() != (i == 1) {
			t.Errorf("node %d completes its answers: %v", i, v.Recent())
		}
	}
	c.Heal()
	for _, m := range c.Members() {
		c.Until("the node is ready, and no longer alone", func() bool { return none(m.Node().Reasons()) && !m.Node().AnswersAlone() })
	}
}

// TestStartAlone: the node has a snapshot, committed entries after it, and at last entries that the others will overwrite.
func TestStartAlone(t *testing.T) {
	slowtest.Skip(t)
	var off atomic.Int64
	var assumed atomic.Uint64
	c := clustertest.New(t, clustertest.Options{
		Config: func(_ int, c *cluster.Config) {
			c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLease = 2*time.Second, 2*time.Second, 2*time.Second
		},
		Wall: func(int) time.Time { return time.Now().Add(time.Duration(off.Load())) },
		Deps: func(_ *clustertest.Member, d *cluster.Deps) {
			d.AssumeDocuments = func(documents [fsm.DocumentKinds]fsm.Document) error {
				assumed.Store(documents[fsm.DocumentPolicy].Version)
				return nil
			}
		},
	})
	policy := setPolicy(t, c, []byte("committed"))
	put(t, c, func() []byte { return lease(t, 1, 1, 0, 1, 3600) })
	m := c.Leader()
	snapshot, err := m.Node().Snapshot(deadline(t), true)
	errtest.Must(t, err)
	errtest.Must(t, snapshot.Close())
	put(t, c, func() []byte { return lease(t, 1, 2, 10, 2, 3*3600) })
	others := c.Others(m)
	cutOff := func() { c.Partition([]int{m.Index}, []int{others[0].Index, others[1].Index}) }
	cutOff()
	document, err := fsm.AppendDocument(nil, fsm.DocumentPolicy, fsm.Document{Version: policy.Version + 1, Data: []byte("never committed")})
	errtest.Must(t, err)
	for _, entry := range [][]byte{document, lease(t, 1, 3, 20, 4, 10*3600)} {
		_, err := m.Node().Propose(deadline(t), entry)
		errtest.Must(t, err)
	}
	c.Until("the leader has stepped down", func() bool { return !m.Node().IsLeader() })
	c.Leader(others...)
	m.Kill()
	cutOff() // Kill has healed the cut
	off.Store(int64(2 * time.Hour))
	m.Start()

	// One lease has run out, two are past their half, and four have 8 of 10 hours left.
	if got := lifetimesAlone(c, m); got[1] != 1 || got[3] != 2 || got[8] != 4 {
		t.Errorf("leases by hours left: %v", got)
	}
	<-m.Node().Answering()
	if assumed.Load() != policy.Version+1 || bindings(t, m) != 1 {
		t.Errorf("policy %d is assumed, and Raft's state has %d leases", assumed.Load(), bindings(t, m))
	}
	for _, d := range []time.Duration{-time.Hour, 25 * time.Hour, 0} {
		if off.Store(int64(d)); m.Node().AnswersAlone() != (d <= 0) {
			t.Errorf("with a clock that is off by %v, the node answers: %v", d, d > 0)
		}
	}
	c.Heal()
	c.WaitReady(m)
	c.RequireSameState()
	if assumed.Load() != 0 || bindings(t, m) != 3 {
		t.Errorf("after catching up, policy %d is assumed, and the node has %d leases", assumed.Load(), bindings(t, m))
	}
}
