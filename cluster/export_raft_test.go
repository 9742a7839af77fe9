package cluster

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/replica"
	"github.com/leasehold/leasehold/fsm"
)

// QueueUnchecked hands an entry to Raft's queue as Propose does once it has found that the node leads, without asking again:
// what happens when the proposer's thread is held up just there.
func (n *Node) QueueUnchecked(entry []byte) raft.ApplyFuture {
	fsm.Seal(entry, n.Now())
	return n.replica.Raft().Apply(entry, 10*time.Second)
}

// Barrier commits an entry, after all that Raft has taken before.
func (n *Node) Barrier() error {
	r := n.replica.Raft()
	if r == nil {
		return ErrNotRunning
	}
	return r.Barrier(10 * time.Second).Error()
}

// LastIndex is the index of the last entry in the node's log, committed or not.
func (n *Node) LastIndex() uint64 { return n.replica.Raft().LastIndex() }

// Patience is how long the node's Raft waits without news before it stands for election, and then for votes before it stands again.
func (n *Node) Patience() (heartbeat, election time.Duration) {
	c := n.replica.Raft().ReloadableConfig()
	return c.HeartbeatTimeout, c.ElectionTimeout
}

// CommittedIn is what the node as leader of a term tells its followers: how far the log is committed.
func (n *Node) CommittedIn(term uint64) func() uint64 {
	return replica.CommittedIn(n.replica.Raft(), term)
}

// FirstIndex is the index of the first entry that is left of the node's log.
func (n *Node) FirstIndex() (uint64, error) {
	log, _, _ := n.replica.Storage().Stores()
	return log.FirstIndex()
}

// KeepsLog reports whether the node, as leader, keeps its log for a server that catches up.
func (n *Node) KeepsLog() bool {
	_, keeps := n.replica.Link().Needed()
	return keeps
}

// HoldNextTerm makes the node's Raft stop when it is next elected, with all requests in its queues, until release is closed. It closes held when Raft
// has stopped.
func (n *Node) HoldNextTerm(release <-chan struct{}) (held <-chan struct{}) {
	holds := make(chan struct{})
	hold := sync.OnceFunc(func() {
		close(holds)
		<-release
	})
	n.replica.Raft().RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if _, ok := o.Data.(raft.PeerObservation); ok { // Raft's main loop tells that, which waits for this
			hold()
		}
		return false
	}))
	return holds
}

// HandsOver reports whether the node is handing over leadership.
func (n *Node) HandsOver() bool { return n.replica.HandingOver() }

// AwaitsRaft reports whether the node is stopping and waits until Raft has answered all requests.
func (n *Node) AwaitsRaft() bool { return n.replica.Stopping() && n.replica.Requests().Open() > 0 }

// StaysOut reports whether the node believes that it was removed for good.
func (n *Node) StaysOut() bool { return n.replica.Removed() }

// HearsStop reports whether the node has heard that the member at a Raft address stops.
func (n *Node) HearsStop(raftAddress string) bool {
	for _, p := range n.replica.Gossiped() {
		if p.RaftAddress == raftAddress {
			return p.Stopping
		}
	}
	return false
}
