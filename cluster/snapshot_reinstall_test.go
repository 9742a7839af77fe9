package cluster_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// untilCompacted waits until the leader's log begins so late that a node which is away needs a snapshot. That is a moment after
// the leader has taken one.
func untilCompacted(t *testing.T, c *clustertest.Cluster, leader, away *clustertest.Member) {
	t.Helper()
	c.Until("the leader's log is compacted", func() bool {
		first, err := leader.Node().FirstIndex()
		errtest.Must(t, err)
		return first > away.Node().LastIndex()+1
	})
}

// TestLostAnswerAfterSnapshot lets a follower get a snapshot and the entries behind it, and loses its answer to those. The
// leader sends them again, behind the snapshot's last entry, which the follower's log does not have. The follower must know
// that entry from the snapshot: else the leader goes back through its whole log, in vain, and sends the same snapshot, older now
// than the follower's state, again and again.
func TestLostAnswerAfterSnapshot(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: func(_ int, c *cluster.Config) {
		clustertest.SlowElections(0, c)
		c.SnapshotBytes, c.TrailingLogs, c.SnapshotInterval = 64<<10, 4, time.Hour
	}})
	away := c.Followers()[0]
	away.Kill()
	leader := c.Leader()
	for i := uint64(1); len(snapshotDirs(t, leader.Dir)) == 0; i++ {
		putLease(t, c, i, int(i)*100, 100)
	}
	put(t, c, func() []byte { return lease(t, 2, 1, 0, 1, 3600) })
	var installs, lost atomic.Int64
	c.Intercept(func(m clustertest.Message) error {
		switch {
		case m.Kind == clustertest.InstallSnapshot && m.Reply:
			installs.Add(1)
		case m.Kind == clustertest.AppendEntries && m.Reply && m.From == away.Index && installs.Load() == 1 && lost.CompareAndSwap(0, 1):
			return clustertest.ErrDropped
		}
		return nil
	})
	untilCompacted(t, c, leader, away)
	away.Start()
	c.WaitReady(away)
	put(t, c, func() []byte { return lease(t, 2, 2, 1, 1, 3600) })
	c.RequireSameState()
	if installs.Load() != 1 || lost.Load() != 1 {
		t.Errorf("%d snapshots installed, %d answers lost, want one of each", installs.Load(), lost.Load())
	}
}
