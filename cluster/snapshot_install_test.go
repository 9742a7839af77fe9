package cluster_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestForcedSnapshots cuts a follower off again and again, for as long as it takes the others to drop the log that it lacks,
// while bindings are written all the time, also while it catches up. Nearly everything of the log is gone at once, so that
// another snapshot is often due before the last has been installed. It catches up each time, by a snapshot, and ends with the
// others' state.
func TestForcedSnapshots(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: func(_ int, c *cluster.Config) {
		c.SnapshotThreshold, c.SnapshotInterval, c.TrailingLogs = 8, 20*time.Millisecond, 2
	}})
	var installs, alone atomic.Int64
	alone.Store(-1)
	c.Intercept(func(m clustertest.Message) error {
		if cut := int(alone.Load()); m.From == cut || m.To == cut {
			return clustertest.ErrDropped
		}
		if m.Kind == clustertest.InstallSnapshot && !m.Reply {
			installs.Add(1)
		}
		return nil
	})
	var seq uint64
	write := func() {
		seq++
		putLease(t, c, seq, int(seq)*20, 20)
	}
	for round := range 8 {
		away := c.Followers()[0]
		alone.Store(int64(away.Index))
		for dropped := false; !dropped; {
			write()
			dropped = true
			for _, m := range c.Members() { // whoever of them leads when the follower is back
				first, err := m.Node().FirstIndex()
				errtest.Must(t, err)
				dropped = dropped && (m == away || first > away.Node().LastIndex()+1)
			}
		}
		before := installs.Load()
		alone.Store(-1)
		for want := c.Leader().FSM().Applied(); away.FSM().Applied() < want; {
			write()
		}
		if installs.Load() == before {
			t.Errorf("round %d: the follower caught up without a snapshot", round)
		}
		c.Until("the leader keeps its log for nobody", func() bool { return !c.Leader().Node().KeepsLog() })
	}
	for _, m := range c.Members() {
		c.WaitReady(m)
	}
	c.RequireSameState()
	t.Logf("%d snapshots sent", installs.Load())
}

// TestLogWaitsForASnapshotOnItsWay lets the leader take two more snapshots while an earlier one is on its way: first opened by Raft but not sent yet, then
// being installed by a follower. The leader keeps the log after the snapshot that the follower installs. Otherwise, if sending takes longer than the log
// reaches back, the follower would need one snapshot after the other.
func TestLogWaitsForASnapshotOnItsWay(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: func(i int, c *cluster.Config) {
		clustertest.SlowElections(i, c)
		c.SnapshotThreshold, c.SnapshotInterval, c.TrailingLogs = 8, 20*time.Millisecond, 8
	}})
	var seq uint64
	for _, whileInstalled := range []bool{false, true} {
		for attempt := 1; !logWaits(t, c, &seq, whileInstalled); attempt++ {
			if attempt == 10 {
				t.Fatalf("the leader changed in each of %d attempts", attempt)
			}
			t.Log("another node was elected meanwhile, which may send a snapshot, too: trying again")
		}
	}
}

// logWaits returns false if it shows nothing because the leader has changed.
func logWaits(t *testing.T, c *clustertest.Cluster, seq *uint64, whileInstalled bool) bool {
	leader, away := c.Leader(), c.Followers()[0]
	term := leader.Node().Term()
	leads := func() bool { return leader.Node().IsLeader() && leader.Node().Term() == term }
	var installs, alone atomic.Int64
	alone.Store(int64(away.Index))
	var onItsWay atomic.Bool
	taken := make(chan struct{})
	hold := sync.OnceFunc(func() {
		onItsWay.Store(true)
		<-taken
	})
	c.Intercept(func(m clustertest.Message) error {
		if cut := int(alone.Load()); m.From == cut || m.To == cut {
			return clustertest.ErrDropped
		}
		if m.Kind == clustertest.InstallSnapshot && (m.From == away.Index || m.To == away.Index) { // the other follower may need one, too
			if m.Reply {
				installs.Add(1)
			}
			if m.Reply == whileInstalled {
				hold()
			}
		}
		return nil
	})
	for first := uint64(0); first <= away.Node().LastIndex()+1; {
		fillUntilSnapshots(t, c, leader, seq)
		var err error
		if first, err = leader.Node().FirstIndex(); err != nil {
			t.Fatal(err)
		}
	}
	alone.Store(-1)
	c.Until("a snapshot is on its way", func() bool { return onItsWay.Load() || !leads() })
	for range 2 {
		fillUntilSnapshots(t, c, leader, seq)
	}
	want := c.Leader().FSM().Applied()
	close(taken)
	c.Until("the follower has caught up", func() bool { return away.FSM().Applied() >= want })
	c.Until("the leader has noticed that", func() bool { return !c.Leader().Node().KeepsLog() })
	if !leads() {
		return false
	}
	if n := installs.Load(); n != 1 {
		t.Errorf("%d snapshots were sent, while one was installed: %v", n, whileInstalled)
	}
	return true
}
