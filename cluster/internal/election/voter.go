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

// Voter is a node's part in elections. Its methods may be called from any goroutine.
type Voter struct {
	cfg     Config
	replica *replica.Replica
	log     *slog.Logger

	loss           atomic.Pointer[loss] // the newest loss of a leader; it may be over
	unreached      atomic.Pointer[[]string]
	earlyElections atomic.Uint64
	lostLeaders    atomic.Uint64
}

// New returns a Voter. It starts nothing.
func New(cfg Config, rep *replica.Replica, log *slog.Logger) *Voter {
	return &Voter{cfg: cfg, replica: rep, log: log}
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
	v.replica.Notify()                                // a leader may have come while nobody observed Raft
	tick := time.NewTicker(v.cfg.ElectionTimeout / 2) // nothing signals a new term, or a slower disk
	defer tick.Stop()
	var silence time.Duration // after which the node stands; 0: not yet
	led := r.CurrentTerm()    // the last term that is not known to have failed
	for {
		term := r.CurrentTerm()
		if leader, _ := r.LeaderWithID(); leader != "" {
			silence, first = v.cfg.HeartbeatTimeout, nil
			led = term
		}
		if silence > 0 {
			v.setTimeouts(r, silence, v.electionTimeout(term-led))
		}
		select {
		case <-news:
			v.replica.Notify()
		case <-first:
			silence = v.cfg.LeaderLease // the shortest that Raft allows; without a leader so far, it stands immediately
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

const (
	electionSyncs = 8 // term and vote take two each, at the candidate and then at the voter
	spareSyncs    = 2
	mostDoublings = 2
)

// electionTimeout returns the time for the next election, after so many terms without a leader. A node knows only its own disk. The voters' may be
// slower, so elections that fail get more time.
func (v *Voter) electionTimeout(failed uint64) time.Duration {
	lacking := max(0, v.replica.TimeOfSyncs(electionSyncs+spareSyncs)-v.cfg.ElectionTimeout)
	return v.cfg.ElectionTimeout<<min(failed, mostDoublings) + lacking
}

// firstElection returns how long a starting node waits before it stands for election. It waits until Raft has run for LeaderLease, in which a
// living leader would have called. It adds a delay by its place in the membership, so that nodes which start together do not split the vote.
func (v *Voter) firstElection() time.Duration {
	servers, _, err := v.replica.Configuration()
	if err != nil {
		return v.cfg.LeaderLease // Raft has ended
	}
	rank := max(0, slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == v.replica.ID() }))
	turn := v.cfg.LeaderLease/4 + v.replica.TimeOfSyncs(electionSyncs/2) // a candidate may store its term and vote before it asks
	return max(0, v.cfg.LeaderLease-(v.replica.Instant()-v.replica.Began())) + time.Duration(rank)*turn
}

// setTimeouts sets how long the node waits without a leader before it stands for election, and then for the result.
func (v *Voter) setTimeouts(r *raft.Raft, silence, election time.Duration) {
	c := r.ReloadableConfig()
	c.HeartbeatTimeout, c.ElectionTimeout = silence, election
	if err := r.ReloadConfig(c); err != nil {
		v.log.Error("cannot set Raft's timeouts, so this node may never stand for election: restart it", "error", err)
	}
}
