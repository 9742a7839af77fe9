package systemtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// TestRoundTripTimes measures the table of docs/sites.md. Only the paths between nodes have a delay.
func TestRoundTripTimes(t *testing.T) {
	slowtest.SkipUnlessLong(t, "it measures")
	for _, ms := range []int{10, 50, 100, 200} {
		t.Run(fmt.Sprintf("%dms", ms), func(t *testing.T) { measureSites(t, time.Duration(ms)*time.Millisecond) })
	}
	t.Run("300ms with longer timers", func(t *testing.T) {
		measureSites(t, 300*time.Millisecond, "raft.leader_lease=1800ms", "raft.heartbeat_timeout=3s", "raft.election_timeout=3s")
	})
}

func measureSites(t *testing.T, roundTrip time.Duration, set ...string) {
	c := newNSCluster(t, 3, set...)
	c.Lab.Delay(roundTrip/2, c.Lab.Hosts()...)
	for _, n := range c.Nodes {
		n.Start()
	}
	c.AwaitReady(t)
	ctx, relay, source := clitest.Deadline(t, 5*time.Minute), c.Lab.Host("relay"), generated(t, 2000, 1)
	readTerm := func() uint64 {
		c.settle(t)
		r, err := c.Nodes[0].Admin(t).Status(ctx, &adminv1.StatusRequest{})
		errtest.Must(t, err)
		return r.GetTerm()
	}
	timeAnswer := func(n *nsNode) time.Duration {
		begin := time.Now()
		errtest.Must(t, awaitAnswer(ctx, n.Leasequery, nsRequestor(relay), source))
		return time.Since(begin).Round(time.Millisecond)
	}

	before := readTerm()
	errtest.Must(t, c.newAgent(t, relay, "few", source).Run(ctx))
	var answers, failovers []time.Duration
	follower := without(c.Nodes, c.Leader(t))[0]
	for range 21 {
		<-time.After(time.Second) // real time, in which a needless election may happen
		answers = append(answers, timeAnswer(follower))
	}
	terms := readTerm() - before
	for range roundsOf(t, 3) {
		c.settle(t)
		leader := c.Leader(t)
		leader.Freeze()
		failovers = append(failovers, timeAnswer(without(c.Nodes, leader)[0]))
		leader.Thaw()
	}
	slices.Sort(answers)
	slices.Sort(failovers)
	t.Logf("needless elections: %d; median answer at a follower: %v; answers after the leader froze: %v", terms, answers[len(answers)/2], failovers)
}
