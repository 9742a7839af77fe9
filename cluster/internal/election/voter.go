package election

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/replica"
)

// Config is the part of cluster.Config that elections need. The fields are documented there. ProbeInterval is not 0.
type Config struct {
	HeartbeatTimeout, ElectionTimeout, LeaderLease time.Duration
	ProbeInterval, ProofInterval                   time.Duration
	ProbeMisses                                    int
}

// Machine is what elections need of the state machine.
type Machine interface{ Level() uint32 }

// Voter is a node's part in elections. Its methods may be called from any goroutine.
type Voter struct {
	cfg     Config
	replica *replica.Replica
	sm      Machine
	log     *slog.Logger

	loss           atomic.Pointer[loss] // the newest loss of a leader; it may be over
	unreached      atomic.Pointer[[]string]
	earlyElections atomic.Uint64
	lostLeaders    atomic.Uint64
}

// New returns a Voter. It starts nothing.
func New(cfg Config, rep *replica.Replica, sm Machine, log *slog.Logger) *Voter {
	return &Voter{cfg: cfg, replica: rep, sm: sm, log: log}
}

// WatchWhileRestoring is Watch for a node that still restores its state. The node notices when a leader fails, and votes for another node that
// has all its entries, but cannot win itself (transport.Pace).
func (v *Voter) WatchWhileRestoring(ctx context.Context) { v.watchLeader(ctx, v.replica.Voting(), nil) }

// Watch signals each change of the leader, and lets the node stand for election, until ctx ends.
func (v *Voter) Watch(ctx context.Context) {
	v.watchLeader(ctx, v.replica.Raft(), time.After(v.firstElection()))
}

// watchLeader keeps the node from standing for election until it has seen a leader, or first delivers. After a leader, Raft's configured
// timeouts apply.
func (v *Voter) watchLeader(ctx context.Context, r *raft.Raft, first <-chan time.Time) {
	news := make(chan raft.Observation, 16)
	o := raft.NewObserver(news, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState:
			return true
		}
		return false
	})
	r.RegisterObserver(o)
	defer r.DeregisterObserver(o)
	v.replica.Notify() // a leader may have come while nobody observed Raft
	for hadLeader := false; ; {
		if leader, _ := r.LeaderWithID(); !hadLeader && leader != "" {
			hadLeader, first = true, nil
			v.setTimeout(r, v.cfg.HeartbeatTimeout)
		}
		select {
		case <-news:
			v.replica.Notify()
		case <-first:
			v.setTimeout(r, v.cfg.LeaderLease) // the shortest that Raft allows; without a leader so far, it stands immediately
		case <-ctx.Done():
			return
		}
	}
}

// firstElection returns how long a starting node waits before it stands for election. It waits until Raft has run for LeaderLease, in which a
// living leader would have called. It adds a delay by its place in the membership, so that nodes which start together do not split the vote.
func (v *Voter) firstElection() time.Duration {
	servers, _, err := v.replica.Configuration()
	if err != nil {
		return v.cfg.LeaderLease // Raft has ended
	}
	rank := max(0, slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == v.replica.ID() }))
	return max(0, v.cfg.LeaderLease-(v.replica.Instant()-v.replica.Began())) + time.Duration(rank)*v.cfg.LeaderLease/4
}

// setTimeout sets how long the node waits without a leader before it stands for election.
func (v *Voter) setTimeout(r *raft.Raft, d time.Duration) {
	c := r.ReloadableConfig()
	c.HeartbeatTimeout, c.ElectionTimeout = d, v.cfg.ElectionTimeout
	if err := r.ReloadConfig(c); err != nil {
		v.log.Error("cannot set Raft's timeouts, so this node may never stand for election: restart it", "error", err)
	}
}
