package rpc

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/cluster"
	peerv1 "github.com/leasehold/leasehold/proto/peer/v1"
)

// Node is what the peer service asks of this node: *cluster.Node.
type Node interface {
	// ServeReadIndex is an index that has everything committed when the call began; an error unless this node leads.
	ServeReadIndex(ctx context.Context, clusterID string) (cluster.ReadIndex, error)
	// ServeTerm is the node's term and clocks.
	ServeTerm(clusterID string) (cluster.TermReport, error)
	// Describe is what the node says of itself.
	Describe(ctx context.Context, stateHash bool) (cluster.Description, error)
}

// witnessNode is a Node that may let the asking voter confirm the leader's term.
type witnessNode interface {
	// ServeReadIndexFor is ServeReadIndex for the node that by describes; if proven is false, that node must confirm the term.
	ServeReadIndexFor(ctx context.Context, clusterID string, by cluster.Reader) (ri cluster.ReadIndex, proven bool, err error)
}

// PeerService serves peer.v1 for a node.
type PeerService struct {
	peerv1.UnimplementedPeerServer
	node Node
}

// NewPeerService is the peer service of a node: what it answers the other nodes over gRPC.
func NewPeerService(n Node) *PeerService { return &PeerService{node: n} }

// ReadIndex answers another node with the read index of this one, which must lead.
func (p *PeerService) ReadIndex(ctx context.Context, r *peerv1.ReadIndexRequest) (*peerv1.ReadIndexResponse, error) {
	if w, ok := p.node.(witnessNode); ok && r.GetNodeId() != "" {
		i, proven, err := w.ServeReadIndexFor(ctx, r.GetClusterId(), cluster.Reader{NodeID: r.GetNodeId(), LastIndex: r.GetLastIndex()})
		if err != nil {
			return nil, err
		}
		return &peerv1.ReadIndexResponse{Index: i.Index, Term: i.Term, Unproven: !proven}, nil
	}
	i, err := p.node.ServeReadIndex(ctx, r.GetClusterId())
	if err != nil {
		return nil, err
	}
	return &peerv1.ReadIndexResponse{Index: i.Index, Term: i.Term}, nil
}

// Term tells another node this one's term and clocks.
func (p *PeerService) Term(_ context.Context, r *peerv1.TermRequest) (*peerv1.TermResponse, error) {
	t, err := p.node.ServeTerm(r.GetClusterId())
	if err != nil {
		return nil, err
	}
	return &peerv1.TermResponse{Term: t.Term, WallMs: t.Wall.UnixMilli(), NodeId: t.NodeID, ClockMs: int64(t.Clock)}, nil
}

// Describe tells another node what this one says of itself.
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
		Documents: d.Documents[:],
	}, nil
}

// unixSeconds is a time as one node tells another over gRPC; the zero time is 0.
func unixSeconds(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.Unix()
}
