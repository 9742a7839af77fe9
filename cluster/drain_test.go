package cluster_test

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// lines is a log that can be read while it is written.
type lines struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(b)
}

func (l *lines) count(what string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.buf.String(), what)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

// TestLastTwoDrain: the third voter is dead, and the two that are left stop together.
func TestLastTwoDrain(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections})
	leader, followers := c.Leader(), c.Followers()
	followers[0].Kill()
	term := leader.Node().Term()
	followers[1].Node().Drain()
	leader.Node().Drain()
	for i := range 5 {
		putLease(t, c, uint64(i+1), i, 1)
	}
	if now := leader.Node().Term(); !leader.Node().IsLeader() || now != term {
		t.Errorf("%d elections while both drain, want none", now-term)
	}
}

// TestDrainWhileLeadershipIsOnItsWay: the node that is to lead begins to stop just then. It gives leadership to the one that stays, and that is all.
func TestDrainWhileLeadershipIsOnItsWay(t *testing.T) {
	slowtest.Skip(t)
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections})
	leader := c.Leader()
	var first atomic.Pointer[clustertest.Member]
	c.Intercept(func(m clustertest.Message) error {
		if to := c.Member(m.To); m.Kind == clustertest.TimeoutNow && first.CompareAndSwap(nil, to) {
			to.Node().Drain()
		}
		return nil
	})
	term := leader.Node().Term()
	leader.Node().Drain()
	c.Until("the node that stays leads", func() bool {
		now := c.Leader()
		return now != leader && first.Load() != nil && now != first.Load()
	})
	stays := c.Leader()
	for i := range 5 {
		putLease(t, c, uint64(i+1), i, 1)
	}
	if now := stays.Node().Term(); c.Leader() != stays || now > term+3 {
		t.Errorf("node %d leads after %d elections, want node %d after at most 3", c.Leader().Index, now-term, stays.Index)
	}
}

// TestRestartsFasterThanDrains: each node stops as soon as the one before is back, while that one's drain was not waited for.
func TestRestartsFasterThanDrains(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections})
	term := c.Leader().Node().Term()
	for i, m := range c.Members() {
		m.Node().Drain()
		m.Stop()
		m.Start()
		putLease(t, c, uint64(i+1), i, 1)
	}
	if now := c.Leader().Node().Term(); now > term+6 {
		t.Errorf("%d elections for three restarts", now-term)
	}
}

// TestPlannedStopIsNoError stops one node after the other, as operators do. No node logs an error because of that.
func TestPlannedStopIsNoError(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	var errors lines
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections, Deps: func(_ *clustertest.Member, d *cluster.Deps) {
		d.Logger = slog.New(slog.NewTextHandler(&errors, &slog.HandlerOptions{Level: slog.LevelError}))
	}})
	for i, m := range c.Members() {
		m.Node().Drain()
		c.Until("the others know that it stops", func() bool {
			told := 0
			for _, other := range c.Members() {
				if other.Node().HearsStop(m.RaftAddress()) {
					told++
				}
			}
			return told == 2
		})
		m.Stop()
		var attempts atomic.Int64
		c.Intercept(func(to clustertest.Message) error {
			if to.To == m.Index {
				attempts.Add(1)
			}
			return nil
		})
		c.Until("the leader has missed it", func() bool { return attempts.Load() > 5 })
		putLease(t, c, uint64(i+1), i, 1)
		m.Start()
		c.WaitReady(m)
	}
	if all := errors.String(); all != "" {
		t.Errorf("the nodes logged errors:\n%s", all)
	}
}

// TestLostQuorumIsNoPlannedStop stops one follower as planned and disconnects the other one: the leader warns that it steps down.
func TestLostQuorumIsNoPlannedStop(t *testing.T) {
	var warnings lines
	c := clustertest.New(t, clustertest.Options{Deps: func(_ *clustertest.Member, d *cluster.Deps) {
		d.Logger = slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
	}})
	leader := c.Leader()
	others := c.Others(leader)
	off, failed := others[0], others[1]
	off.Node().Drain()
	c.Until("the leader knows that it stops", func() bool { return leader.Node().HearsStop(off.RaftAddress()) })
	off.Stop()
	c.Cut(leader.Index, failed.Index)
	c.Until("the leader warns", func() bool { return warnings.count("failed to contact quorum of nodes, stepping down") > 0 })
}
