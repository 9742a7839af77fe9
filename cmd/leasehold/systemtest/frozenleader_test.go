package systemtest

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/randtest"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// laptopTarget is a cluster on loopback as its clients see it.
func laptopTarget(c *localcluster.Cluster, bound time.Duration) soakTarget {
	target := soakTarget{bound: bound, dial: []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())}, requestor: requestor.Config{ClientID: cli.NewDUID()}}
	for _, n := range c.Nodes {
		target.servers = append(target.servers, soakServer{name: n.Name, grpc: n.GRPC, leasequery: n.LeasequeryTCP})
	}
	return target
}

// TestFrozenLeader stops the leader's process where it stands (SIGSTOP) for 3 s with batches under way, and lets it go on, again
// and again (LEASEHOLD_ROUNDS). It wakes up as a leader that was deposed and does not know. In each round every history must be
// linearizable, all that was acknowledged must be there, and all nodes must have one state.
//
// What this is after is hashicorp/raft#695, which TestDeposedLeaderStampsNothing in package cluster holds open and shows. This
// test would hardly see it, even with the heartbeat fast path put back on. For it a proposal must pass its check that the node
// leads, then stand still while the heartbeat's goroutine writes the new term to disk, and then reach Raft's main loop before
// anything else wakes that: when the process goes on, the proposer needs microseconds for what takes the other at least one sync
// of the disk. And the main loop is awake at once anyhow, because the lease has run out and its timer is due. So the proposer's thread
// would have to be held back, just there, for longer than a sync, and the timer too. Nothing forbids that, so the fast path stays off.
func TestFrozenLeader(t *testing.T) {
	t.Parallel()
	seed := randtest.Seed(t)
	for first, rounds := 0, roundsOf(t, 2); first < rounds && !t.Failed(); first += frozenRounds {
		t.Run(fmt.Sprintf("from round %d", first+1), func(t *testing.T) { freezeLeaders(t, seed+uint64(first), min(frozenRounds, rounds-first)) })
	}
}

// frozenRounds is how many rounds a cluster has: see soakChapters.
const frozenRounds = 10

func freezeLeaders(t *testing.T, seed uint64, rounds int) {
	c := startCluster(t, 3, "read.max_staleness=0s", "read.hold=2s")
	s := newSoak(t, laptopTarget(c, 0))
	for round := range rounds {
		clients := s.start(seed + uint64(round))
		s.requireProgress()
		leader := leaderOf(t, c)
		errtest.Must(t, leader.Signal(syscall.SIGSTOP))
		<-time.After(3 * time.Second) // the leader stays frozen for longer than an election takes
		errtest.Must(t, leader.Signal(syscall.SIGCONT))
		s.requireProgress()
		errtest.Must(t, c.AwaitReady(clitest.Deadline(t, time.Minute)))
		clients.finish(func() uint64 { return requireSameState(t, c) })
		if t.Failed() {
			t.Logf("in round %d", round)
			return
		}
	}
	t.Logf("%d batches acknowledged, %d queries answered, %d refused, %d sessions or connections broken", s.writes.Load(), s.reads.Load(), s.refused.Load(), s.broken.Load())
}
