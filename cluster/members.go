package cluster

import (
	"context"
)

// Members returns the replicated membership as this node knows it, sorted by name, then id.
func (n *Node) Members() []Member { return n.replica.Members() }

// Leader returns the leader that this node knows of, or false if it knows of none. Leader also works while this node is restoring its newest
// snapshot.
func (n *Node) Leader() (Member, bool) { return n.replica.Leader() }

// LeaderChanged returns a channel that is closed when the leader changes, or when this node starts or stops accepting proposals. To miss no
// change, get the channel first, then check the state, then wait on the channel.
func (n *Node) LeaderChanged() <-chan struct{} { return n.replica.Changed() }

// Join admits a new node as a non-voter, or updates the address of an existing member. This node must be the leader. If r.Voter is true, the
// node is promoted to voter once it has caught up. If r.Voter is false and the node is a voter, it becomes a non-voter. If a new node has
// the address of an existing member, Join assumes that the member's disk was wiped, and removes the member first. In a cluster of
// three or five voters, the new node then gets that vote at once.
//
// Errors: ErrNotLeader, ErrInvalid, ErrWrongCluster, ErrRemoved, ErrLastVoter, ErrQuorum, ErrTooOld, ErrUnknown.
func (n *Node) Join(ctx context.Context, r JoinRequest) (clusterID string, err error) {
	return n.roster.Join(ctx, r)
}

// Remove removes the member with the given id or name from the cluster. This node must be the leader. The removed node can join again only
// with an empty data directory. Errors: ErrNotLeader, ErrNoMember, ErrLastVoter, ErrQuorum, ErrUnknown.
func (n *Node) Remove(ctx context.Context, idOrName string) error {
	return n.roster.Remove(ctx, idOrName)
}

// TransferLeadership hands over leadership to the voter with the given id or name. If idOrName is empty, it chooses the voter that has applied
// the most entries, preferring ready ones. It returns the new leader. Errors: ErrNotLeader, ErrNoMember, ErrInvalid.
func (n *Node) TransferLeadership(ctx context.Context, idOrName string) (Member, error) {
	return n.roster.TransferLeadership(ctx, idOrName)
}

// AwaitsVote reports whether the node wants a vote, and has none yet. It may be ready for relays, but cannot make up for another node.
func (n *Node) AwaitsVote() bool { return n.roster.AwaitsVote() }

// Founding returns how many nodes this node expects for creating a cluster, and which nodes it has found so far. ok is false if Raft has not
// started yet, or if the node is already in a cluster.
func (n *Node) Founding() (f Founding, ok bool) { return n.roster.Founding() }

// OtherClusters returns the other clusters whose nodes recently appeared in this cluster's gossip, sorted by id. The list should be empty:
// otherwise a new node may be unable to decide which cluster to join.
func (n *Node) OtherClusters() []OtherCluster { return n.roster.OtherClusters() }

// EarlyElections returns how many elections this node has started without waiting for Raft's timeout. A node starts such an election when a
// majority of the voters has detected that the leader is unreachable.
func (n *Node) EarlyElections() uint64 { return n.voter.EarlyElections() }

// LostLeaders returns how many times this node's probes found the leader unreachable and an election followed. Elections that another node
// started count too.
func (n *Node) LostLeaders() uint64 { return n.voter.LostLeaders() }
