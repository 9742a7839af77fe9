package rpc

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/cluster"
	peerv1 "github.com/leasehold/leasehold/proto/peer/v1"
)

// Node is the part of *cluster.Node that PeerService uses.
type Node interface {
	// ServeReadIndex returns a log index that covers every entry committed before the call. It fails unless this node is the leader.
	ServeReadIndex(ctx context.Context, clusterID string, by cluster.Reader) (ri cluster.ReadIndex, proven bool, err error)
	// ServeTerm returns the node's Raft term and clocks.
	ServeTerm(clusterID string) (cluster.TermReport, error)
	// Describe returns the node's status.
	Describe(ctx context.Context, stateHash bool) (cluster.Description, error)
}

// PeerService implements the gRPC service peer.v1, which answers calls from other nodes.
type PeerService struct {
	peerv1.UnimplementedPeerServer
	node Node
}

// NewPeerService returns a PeerService that answers for the node n.
func NewPeerService(n Node) *PeerService {
	return &PeerService{node: n}
}

// ReadIndex returns a read index to another node. It fails unless this node is the leader.
func (p *PeerService) ReadIndex(ctx context.Context, r *peerv1.ReadIndexRequest) (*peerv1.ReadIndexResponse, error) {
	i, proven, err := p.node.ServeReadIndex(ctx, r.GetClusterId(), cluster.Reader{NodeID: r.GetNodeId(), LastIndex: r.GetLastIndex()})
	if err != nil {
		return nil, err
	}
	return &peerv1.ReadIndexResponse{Index: i.Index, Term: i.Term, Unproven: !proven}, nil
}

// Term returns this node's Raft term and clocks to another node.
func (p *PeerService) Term(_ context.Context, r *peerv1.TermRequest) (*peerv1.TermResponse, error) {
	t, err := p.node.ServeTerm(r.GetClusterId())
	if err != nil {
		return nil, err
	}
	return &peerv1.TermResponse{Term: t.Term, WallMs: t.Wall.UnixMilli(), NodeId: t.NodeID, ClockMs: int64(t.Clock)}, nil
}

// Describe returns this node's status to another node.
func (p *PeerService) Describe(ctx context.Context, r *peerv1.DescribeRequest) (*peerv1.DescribeResponse, error) {
	d, err := p.node.Describe(ctx, r.GetStateHash())
	if err != nil {
		return nil, err
	}
	return &peerv1.DescribeResponse{
		NodeId: d.NodeID, Name: d.Name, ClusterId: d.ClusterID, State: d.State, Voter: d.Voter, AppliedIndex: d.AppliedIndex,
		FreshMs: freshMS(d.Fresh), Bindings: d.Bindings, Ready: d.Ready, Reasons: d.Reasons, Version: d.Version, StateHash: d.StateHash,
		BootstrapExpect: uint32(d.BootstrapExpect), RaftAddress: d.RaftAddress, GrpcAddress: d.GRPCAddress, HasState: d.HasState, Founders: d.Founders,
		FormatLevel: d.Level, MaxFormatLevel: d.MaxLevel, CheckpointIndex: d.Checkpoint.Index, CheckpointHash: d.Checkpoint.Hash,
		WallOffsetMs: d.WallOffset.Milliseconds(), TlsMode: string(d.TLSMode), TlsNotAfter: unixSeconds(d.TLSNotAfter), Policy: d.Policy,
		Documents: d.Documents[:], Term: d.Term, AwaitsVote: d.AwaitsVote, Unreached: d.Unreached,
	}, nil
}

// unixSeconds converts t to seconds since 1970. The zero time becomes 0.
func unixSeconds(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.Unix()
}
