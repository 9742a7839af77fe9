package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cluster/transport"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
)

// Peers is how a node asks others. addr is a gRPC address, host:port. Calls end with ctx and are safe for concurrent use; a
// call that fails says nothing about whether the other carried it out.
type Peers interface {
	// ReadIndex asks the leader for an index that has everything committed when the call began.
	ReadIndex(ctx context.Context, addr, clusterID string) (ReadIndex, error)
	// Term asks for a node's current term and clocks.
	Term(ctx context.Context, addr, clusterID string) (TermReport, error)
	// Describe asks a node about itself.
	Describe(ctx context.Context, addr string, stateHash bool) (Description, error)
	// Join asks any node to have the leader admit one. Errors match ErrRemoved and ErrWrongCluster.
	Join(ctx context.Context, addr string, r JoinRequest) (clusterID string, err error)
}

// WitnessPeers is Peers that let a voter confirm the leader's term itself, so that the leader need not ask others first.
type WitnessPeers interface {
	Peers
	// ReadIndexFor is ReadIndex, and says in by which node asks. If proven is false, that node must compare its own term when it has the answer:
	// the index is valid only if the node is in no newer term than the answer.
	ReadIndexFor(ctx context.Context, addr, clusterID string, by Reader) (ri ReadIndex, proven bool, err error)
}

// Reader is a node that asks the leader for a read index.
type Reader struct {
	NodeID    string
	LastIndex uint64 // of its log
	Idle      bool   // nobody reads from it, so it need not hear of later commits immediately; gRPC does not carry this field
}

// Discovery is how a node finds others: *membership.Gossip. All of it is advice.
type Discovery interface {
	// Announce sets what is told of this node, before and during Run.
	Announce(self membership.Peer) error
	// Run takes part in the gossip until ctx ends.
	Run(ctx context.Context) error
	// Peers is every other node that is known, by id.
	Peers() []membership.Peer
	// Settled reports whether all known addresses of other nodes have been tried once, with or without success.
	Settled() bool
	// Learn adds what was learned elsewhere about nodes that gossip does not know.
	Learn(peers ...membership.Peer)
}

// ReadIndex is an answer of the leader: a node that has applied Index has everything that was committed when it was asked.
type ReadIndex struct {
	Index uint64
	Term  uint64
}

// TermReport is a node's Raft term and clocks.
type TermReport struct {
	NodeID string
	Term   uint64
	Wall   time.Time
	Clock  binding.Time // cluster time by its monotonic clock; 0: it was not up to date since it started, or its version does not say
}

// Description is what a node says of itself.
type Description struct {
	NodeID          string
	Name            string
	ClusterID       string // empty before the node is in a cluster
	State           string // leader, follower, candidate, non-voter, removed or starting
	Voter           bool
	AppliedIndex    uint64
	Fresh           time.Duration // age of the newest proof of freshness; negative: there was none yet
	Bindings        uint64
	Ready           bool
	Reasons         []string // why it is not ready
	Version         string
	StateHash       string // hex; empty unless asked for
	BootstrapExpect int
	RaftAddress     string
	GRPCAddress     string
	HasState        bool   // whether it has a Raft log or snapshot of its own
	Founders        string // digest of the founders that it sees; empty before it looked, and once it is in a cluster
	Level           uint32 // the format level that is active in its log; 0 of a version that knows of none: the first
	MaxLevel        uint32 // the highest that it reads; 0 likewise
	Checkpoint      fsm.Checkpoint
	WallOffset      time.Duration // its wall clock minus cluster time; 0 of a version that does not say
	TLSMode         mtls.Mode     // of the cluster's own ports; empty of a version that knows no TLS there
	TLSNotAfter     time.Time     // when the first of its certificates and authorities for them ends; zero: it has none
	Policy          string        // digest of which requestors may ask it, and what; empty of a version that does not say
}

// JoinRequest asks for a place in the cluster.
type JoinRequest struct {
	ID          string
	Name        string
	RaftAddress string // host:port
	GRPCAddress string // host:port
	Voter       bool   // whether it wants a vote once it has caught up
	ClusterID   string // what the node knows; empty for one that never was in a cluster
	MaxLevel    uint32 // the highest format level that it reads; 0: the leader asks the node
}

// Member is a node of the replicated configuration.
type Member struct {
	ID          string
	Name        string
	RaftAddress string
	GRPCAddress string
	Voter       bool
	Leader      bool
	Gossip      string // alive, suspect, dead, left, unknown: advice only
}

// askIndex gets a read index, from this node if it leads, else from the leader.
func (n *Node) askIndex(ctx context.Context) (ReadIndex, error) {
	r := n.raft.Load()
	if r == nil {
		return ReadIndex{}, ErrNotRunning
	}
	if r.State() == raft.Leader {
		return n.proofs.join(ctx)
	}
	addr, id := r.LeaderWithID()
	if id == "" {
		return ReadIndex{}, ErrNoLeader
	}
	ctx, cancel := n.whileLeader(ctx, id)
	defer cancel()
	ri, proven, err := n.askLeader(ctx, id, addr)
	if now := n.Term(); err == nil && !proven && now > ri.Term {
		err = fmt.Errorf("%w: this voter is in term %d, the leader in term %d", ErrNotLeader, now, ri.Term)
	}
	if err != nil {
		return ReadIndex{}, fmt.Errorf("ask leader %s for a read index: %w", id, err)
	}
	return ri, nil
}

// askLeader asks the leader for a read index. If proven is false, this node must confirm the leader's term.
func (n *Node) askLeader(ctx context.Context, id raft.ServerID, addr raft.ServerAddress) (ri ReadIndex, proven bool, err error) {
	last := n.raft.Load().LastIndex()
	if a, ok := n.askByRaftPort(ctx, id, addr, transport.IndexRequest{LastIndex: last, Idle: n.idle()}); ok {
		return ReadIndex{Index: a.Index, Term: a.Term}, !a.Unproven, nil
	}
	peer, err := n.grpcAddress(string(id))
	if err != nil {
		return ReadIndex{}, false, fmt.Errorf("%w: %w", ErrNoLeader, err)
	}
	if witness, ok := n.deps.Peers.(WitnessPeers); ok {
		return witness.ReadIndexFor(ctx, peer, n.ClusterID(), Reader{NodeID: n.ID(), LastIndex: last})
	}
	ri, err = n.deps.Peers.ReadIndex(ctx, peer, n.ClusterID())
	return ri, true, err
}

// indexLevel is the first format level at which every node answers such questions on Raft's port; an older one would log a warning.
const indexLevel = 6

// askByRaftPort asks another node for its read index or term without gRPC. If ok is false, there is no answer, and the caller asks by gRPC.
func (n *Node) askByRaftPort(ctx context.Context, id raft.ServerID, addr raft.ServerAddress, r transport.IndexRequest) (a transport.IndexAnswer, ok bool) {
	r.NodeID, r.ClusterID = n.ID(), n.ClusterID()
	if n.asker == nil || r.ClusterID == "" || n.sm.Level() < indexLevel {
		return a, false
	}
	a, err := n.asker.AskIndex(ctx, id, addr, r)
	return a, err == nil
}

// serveIndex answers other nodes on Raft's port.
func (n *Node) serveIndex(ctx context.Context, r transport.IndexRequest) (transport.IndexAnswer, error) {
	if r.TermOnly {
		t, err := n.ServeTerm(r.ClusterID)
		return transport.IndexAnswer{Term: t.Term}, err
	}
	ri, proven, err := n.ServeReadIndexFor(ctx, r.ClusterID, Reader{NodeID: r.NodeID, LastIndex: r.LastIndex, Idle: r.Idle})
	return transport.IndexAnswer{Index: ri.Index, Term: ri.Term, Unproven: !proven}, err
}

// leaderPatience is how long the leader may take to answer before this node checks whether it still leads.
const leaderPatience = 10 * time.Millisecond

// whileLeader bounds a call to the leader: it ends soon after this node learns of another leader or of none. So a dead leader delays nobody for
// longer than the election takes.
func (n *Node) whileLeader(ctx context.Context, id raft.ServerID) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, indexTimeout)
	late := time.AfterFunc(leaderPatience, func() {
		for ctx.Err() == nil {
			changed := n.changed.wait()
			if _, now := n.raft.Load().LeaderWithID(); now != id {
				cancel()
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	})
	return ctx, func() {
		late.Stop()
		cancel()
	}
}
