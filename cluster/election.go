package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// noElection is the heartbeat timeout of a node that must not stand for election yet.
const noElection = 24 * time.Hour

// watchLeader wakes callers that wait for a leader, and decides when the node may stand for election. As long as there was no leader yet,
// that is when the channel first delivers. Once there was one, it is after the configured timeouts. watchLeader also runs while the node
// restores its state, then with first nil: the node notices when a leader fails, and votes for another node that has all of its entries,
// but cannot win itself (transport.Pace).
func (n *Node) watchLeader(ctx context.Context, r *raft.Raft, first <-chan time.Time) {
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
	n.changed.notify() // a leader may have come while nobody observed Raft
	for patient := false; ; {
		if leader, _ := r.LeaderWithID(); !patient && leader != "" {
			patient, first = true, nil
			n.setPatience(r, n.cfg.HeartbeatTimeout)
		}
		select {
		case <-news:
			n.changed.notify()
		case <-first:
			n.setPatience(r, n.cfg.LeaderLease) // the shortest that Raft allows; without a leader so far, it stands immediately
		case <-ctx.Done():
			return
		}
	}
}

// firstElection is how long a node that has just started, and has restored its state, still waits for a leader. Raft has run for at least
// LeaderLease by then, and a running leader contacts the node at least once in that time; if that message is lost, the other voters refuse.
// If all nodes have just started, there is no leader. Then they stand for election one after the other, in the order of the membership, so
// that they do not take votes from each other.
func (n *Node) firstElection() time.Duration {
	servers, _, err := n.configuration()
	if err != nil {
		return n.cfg.LeaderLease // Raft has ended
	}
	place := max(0, slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == n.ID() }))
	return max(0, n.cfg.LeaderLease-(n.instant()-n.began)) + time.Duration(place)*n.cfg.LeaderLease/4
}

// setPatience sets how long the node waits without a leader before it stands for election.
func (n *Node) setPatience(r *raft.Raft, d time.Duration) {
	c := r.ReloadableConfig()
	c.HeartbeatTimeout, c.ElectionTimeout = d, n.cfg.ElectionTimeout
	if err := r.ReloadConfig(c); err != nil {
		n.log.Error("cannot set Raft's timeouts, so this node may never stand for election: restart it", "error", err)
	}
}
