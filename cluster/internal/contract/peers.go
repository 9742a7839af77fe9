package contract

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
)

// Peers makes calls to other nodes. addr is a gRPC address, host:port. Calls end when ctx ends, and are safe for concurrent use. If a call
// fails, the other node may still have carried it out.
type Peers interface {
	// ReadIndex asks the leader for a log index that covers every entry committed before the call. If confirmed is false, the leader has asked
	// no other voter. The index is then valid only if the asking node is not in a newer term than ri.Term when the answer arrives.
	ReadIndex(ctx context.Context, addr, clusterID string, by Reader) (ri ReadIndex, confirmed bool, err error)
	// Members asks a node for the members of its cluster.
	Members(ctx context.Context, addr string) ([]Member, error)
	// Term asks for a node's current term and clocks.
	Term(ctx context.Context, addr, clusterID string) (TermReport, error)
	// Describe asks a node for its status.
	Describe(ctx context.Context, addr string, stateHash bool) (Description, error)
	// Join sends a join request to any node, which forwards it to the leader. Errors may wrap ErrRemoved or ErrWrongCluster.
	Join(ctx context.Context, addr string, r JoinRequest) (clusterID string, err error)
}

// Reader identifies a node that asks the leader for a read index.
type Reader struct {
	NodeID    string
	LastIndex uint64 // the index of the newest entry in the node's log
	Idle      bool   // the node is serving no reads, so the leader need not notify it of each commit; not sent over gRPC
}

// Discovery finds other nodes. *membership.Gossip implements it. Its results are only hints: they never change the membership.
type Discovery interface {
	// Announce sets the data that gossip spreads about this node. It may be called before and during Run.
	Announce(self membership.Peer) error
	// Run takes part in the gossip until ctx ends.
	Run(ctx context.Context) error
	// Peers returns all other known nodes, sorted by id.
	Peers() []membership.Peer
	// Settled reports whether all known addresses of other nodes have been tried once, with or without success.
	Settled() bool
	// Learn adds nodes that gossip has not found, such as a node that has sent a join request.
	Learn(peers ...membership.Peer)
	// Seeds returns the addresses in cluster.join, and the nodes that were found at each.
	Seeds() []membership.Seed
	// Foreign returns the nodes of other clusters that appear in this cluster's gossip.
	Foreign() []membership.Peer
}

// ReadIndex is the leader's answer to a read request. Once a node has applied the log up to Index, its state includes every entry that was
// committed before the request.
type ReadIndex struct {
	Index uint64 // the leader's commit index
	Term  uint64 // the leader's term
}

// TermReport is a node's Raft term and clocks.
type TermReport struct {
	NodeID string
	Term   uint64
	Wall   time.Time
	// Clock is the cluster time, as the node's monotonic clock has advanced it. It is 0 if the node has never been up to date since it started.
	Clock binding.Time
}

// Description is the status that a node reports about itself.
type Description struct {
	NodeID          string
	Name            string
	ClusterID       string // the id of the node's cluster; empty before the node is in one
	State           string // the node's role: see cluster.Node.State
	Voter           bool
	AppliedIndex    uint64
	Fresh           time.Duration // how long ago the node was last confirmed to be up to date; negative: never
	Bindings        uint64
	Ready           bool
	Reasons         []string // why the node is not ready: see cluster.Node.Reasons
	Version         string
	StateHash       string // hash of the active leases and the links, in hexadecimal; empty unless requested
	BootstrapExpect int
	RaftAddress     string
	GRPCAddress     string
	HasState        bool   // whether the node has a Raft log or a snapshot
	Founders        string // hash of the list of nodes that would create a cluster together; empty before the first attempt, or if HasState is true
	Level           uint32 // the format level that is active in the node's log
	MaxLevel        uint32 // the highest format level that the node can read
	Checkpoint      fsm.Checkpoint
	WallOffset      time.Duration             // the node's wall clock minus cluster time
	TLSMode         mtls.Mode                 // TLS mode of the cluster's ports
	TLSNotAfter     time.Time                 // earliest expiry of the certificates and authorities for the cluster's ports; zero if there are none
	Policy          string                    // hash of the node's policy for requestors
	Documents       [fsm.DocumentKinds]uint64 // for each kind of fsm.Document (such as the policy), the version that is active on the node
	Term            uint64                    // the node's Raft term
	AwaitsVote      bool                      // see cluster.Node.AwaitsVote
	Unreached       []string                  // ids of the voters that are alive by gossip, and whose Raft port the node has not reached for about 10 s
}
