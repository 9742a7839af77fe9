package rpc

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	peerv1 "github.com/leasehold/leasehold/proto/peer/v1"
)

// Peers calls other nodes over gRPC. It implements cluster.Peers.
type Peers struct {
	pool *Pool
}

var _ cluster.Peers = (*Peers)(nil)

// NewPeers returns a Peers that uses the pool's connections.
func NewPeers(p *Pool) *Peers { return &Peers{pool: p} }

func (p *Peers) peer(addr string) (peerv1.PeerClient, error) {
	conn, err := p.pool.Conn(addr)
	if err != nil {
		return nil, err
	}
	return peerv1.NewPeerClient(conn), nil
}

// withPeer wraps err with the node's address and the subject of the request.
func withPeer(addr, what string, err error) error {
	return fmt.Errorf("ask node %s for %s: %w", addr, what, FromStatus(err))
}

// ReadIndex asks the leader at addr for a log index that covers every entry committed before the call. If proven is false, the
// requesting node must confirm by itself that the leader's term is still current.
func (p *Peers) ReadIndex(ctx context.Context, addr, clusterID string, by cluster.Reader) (ri cluster.ReadIndex, proven bool, err error) {
	c, err := p.peer(addr)
	if err != nil {
		return cluster.ReadIndex{}, false, err
	}
	r, err := c.ReadIndex(ctx, &peerv1.ReadIndexRequest{ClusterId: clusterID, NodeId: by.NodeID, LastIndex: by.LastIndex})
	if err != nil {
		return cluster.ReadIndex{}, false, withPeer(addr, "a read index", err)
	}
	return cluster.ReadIndex{Index: r.GetIndex(), Term: r.GetTerm()}, !r.GetUnproven(), nil
}

// Term asks a node over gRPC for its term and clocks.
func (p *Peers) Term(ctx context.Context, addr, clusterID string) (cluster.TermReport, error) {
	c, err := p.peer(addr)
	if err != nil {
		return cluster.TermReport{}, err
	}
	r, err := c.Term(ctx, &peerv1.TermRequest{ClusterId: clusterID})
	if err != nil {
		return cluster.TermReport{}, withPeer(addr, "its term", err)
	}
	return cluster.TermReport{NodeID: r.GetNodeId(), Term: r.GetTerm(), Wall: time.UnixMilli(r.GetWallMs()), Clock: binding.Time(r.GetClockMs())}, nil
}

// Describe asks the node at addr for its status.
func (p *Peers) Describe(ctx context.Context, addr string, stateHash bool) (cluster.Description, error) {
	c, err := p.peer(addr)
	if err != nil {
		return cluster.Description{}, err
	}
	r, err := c.Describe(ctx, &peerv1.DescribeRequest{StateHash: stateHash})
	if err != nil {
		return cluster.Description{}, withPeer(addr, "a description", err)
	}
	d := cluster.Description{
		NodeID: r.GetNodeId(), Name: r.GetName(), ClusterID: r.GetClusterId(), State: r.GetState(), Voter: r.GetVoter(),
		AppliedIndex: r.GetAppliedIndex(), Fresh: freshAge(r.GetFreshMs()), Bindings: r.GetBindings(), Ready: r.GetReady(),
		Reasons: r.GetReasons(), Version: r.GetVersion(), StateHash: r.GetStateHash(), BootstrapExpect: int(r.GetBootstrapExpect()),
		RaftAddress: r.GetRaftAddress(), GRPCAddress: r.GetGrpcAddress(), HasState: r.GetHasState(), Founders: r.GetFounders(),
		Term: r.GetTerm(), AwaitsVote: r.GetAwaitsVote(), Unreached: r.GetUnreached(), Level: r.GetFormatLevel(), MaxLevel: r.GetMaxFormatLevel(),
		Checkpoint: fsm.Checkpoint{Index: r.GetCheckpointIndex(), Hash: r.GetCheckpointHash()},
		WallOffset: time.Duration(r.GetWallOffsetMs()) * time.Millisecond, TLSMode: mtls.Mode(r.GetTlsMode()), Policy: r.GetPolicy(),
	}
	copy(d.Documents[:], r.GetDocuments())
	if end := r.GetTlsNotAfter(); end != 0 {
		d.TLSNotAfter = time.Unix(end, 0)
	}
	return d, nil
}

// Members asks the node at addr for its copy of the replicated membership.
func (p *Peers) Members(ctx context.Context, addr string) ([]cluster.Member, error) {
	conn, err := p.pool.Conn(addr)
	if err != nil {
		return nil, err
	}
	r, err := adminv1.NewAdminClient(conn).Members(ctx, &adminv1.MembersRequest{})
	if err != nil {
		return nil, withPeer(addr, "its members", err)
	}
	var out []cluster.Member
	for _, m := range r.GetMembers() {
		out = append(out, cluster.Member{ID: m.GetId(), Name: m.GetName(), RaftAddress: m.GetRaftAddress(), GRPCAddress: m.GetGrpcAddress(),
			Voter: m.GetVoter(), Leader: m.GetLeader(), Gossip: m.GetGossip()})
	}
	return out, nil
}

// Join sends a join request to the node at addr. That node forwards the request to the leader. Join returns the cluster's id.
func (p *Peers) Join(ctx context.Context, addr string, j cluster.JoinRequest) (clusterID string, err error) {
	conn, err := p.pool.Conn(addr)
	if err != nil {
		return "", err
	}
	r, err := adminv1.NewAdminClient(conn).Join(ctx, &adminv1.JoinRequest{Id: j.ID, Name: j.Name, RaftAddress: j.RaftAddress,
		GrpcAddress: j.GRPCAddress, Voter: j.Voter, ClusterId: j.ClusterID, MaxFormatLevel: j.MaxLevel})
	if err != nil {
		return "", withPeer(addr, "a place in the cluster", err)
	}
	return r.GetClusterId(), nil
}

// freshNever is the value of fresh_ms for a node that was never proven up to date.
const freshNever = math.MaxUint64

// freshMS converts the age of a proof of freshness to milliseconds for gRPC. A negative age becomes freshNever.
func freshMS(d time.Duration) uint64 {
	if d < 0 {
		return freshNever
	}
	return uint64(d.Milliseconds())
}

// freshAge reverses freshMS. It returns a negative age for freshNever.
func freshAge(ms uint64) time.Duration {
	if ms > uint64(math.MaxInt64/int64(time.Millisecond)) {
		return -1
	}
	return time.Duration(ms) * time.Millisecond
}
