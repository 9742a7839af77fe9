package cluster

import (
	"github.com/leasehold/leasehold/cluster/internal/clustertime"
	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/leader"
	"github.com/leasehold/leasehold/cluster/internal/roster"
	"github.com/leasehold/leasehold/cluster/internal/storage"
)

// The parts of a node need these types, so they are declared there, with their fields and methods.

// Peers makes calls to other nodes. addr is a gRPC address, host:port. Calls end when ctx ends, and are safe for concurrent use. If a call
// fails, the other node may still have carried it out.
type Peers = contract.Peers

// Reader identifies a node that asks the leader for a read index.
type Reader = contract.Reader

// Discovery finds other nodes. *membership.Gossip implements it. Its results are only hints: they never change the membership.
type Discovery = contract.Discovery

// ReadIndex is the leader's answer to a read request. Once a node has applied the log up to Index, its state includes every entry that was
// committed before the request.
type ReadIndex = contract.ReadIndex

// TermReport is a node's Raft term and clocks.
type TermReport = contract.TermReport

// Description is the status that a node reports about itself.
type Description = contract.Description

// JoinRequest asks the leader to admit a node, or to update a member's addresses, name or voter status.
type JoinRequest = contract.JoinRequest

// Member is a node in the cluster's replicated membership (the Raft configuration).
type Member = contract.Member

// Founding describes which nodes a new node is waiting for before it creates or joins a cluster.
type Founding = roster.Founding

// OtherCluster describes a different cluster whose nodes appear in this cluster's gossip.
type OtherCluster = roster.OtherCluster

// Pending is a proposal that has been queued for the log. Wait returns its result.
type Pending = leader.Pending

// Clock keeps cluster time on one node. The time is the timestamp of the newest applied log entry, plus the monotonic time that has elapsed
// since the node applied that entry. A Clock never reads the wall clock.
type Clock = clustertime.Clock

// NewClock returns a Clock that shows 0 until the first log entry is applied.
func NewClock() *Clock { return clustertime.NewClock() }

// Identity identifies a node for as long as the node keeps its Raft log. It is stored in identity.json, beside the log. Its fields are NodeID
// (a UUID, the Raft server id), ClusterID (set once the node has been a member) and HasLog. HasLog is set once the node has had a Raft log,
// which means that the node may have voted.
type Identity = storage.Identity

// PeersFile is the name of the file in the data directory that stores the last known peers.
const PeersFile = "peers.json"
