package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/internal/notready"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Time limits for a member to report its status before it counts as unreachable. A state hash reads the whole state, so it gets longer.
const (
	describeTimeout = 2 * time.Second
	hashTimeout     = time.Minute
)

// Status returns the status of the cluster and of every member. It asks all members in parallel.
func (s *Service) Status(ctx context.Context, r *adminv1.StatusRequest) (*adminv1.StatusResponse, error) {
	members := s.node.Members()
	out := &adminv1.StatusResponse{ClusterId: s.node.ClusterID(), Term: s.node.Term(), ServerDuid: s.node.ServerDUID(),
		ClockMs: int64(s.servedTime()), HistorySinceMs: s.historySince()}
	timeout := describeTimeout
	if r.GetStateHash() {
		timeout = hashTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	out.Nodes = s.describeAll(ctx, members, r.GetStateHash())
	out.Founding = s.founding(ctx)
	stalled := false
	for i, m := range members {
		if m.ID == s.node.ID() {
			out.StateHash, stalled = out.Nodes[i].GetStateHash(), notready.Has(out.Nodes[i].GetReasons(), notready.Disk)
		}
		if m.Leader {
			out.Leader = cmp.Or(out.Nodes[i].GetName(), m.ID)
		}
	}
	for _, n := range out.Nodes { // of two leaders, that of the higher term leads. A node that hears none says so, and callers ask the next
		if n.GetState() == "leader" && n.GetTerm() >= out.Term && (out.Leader != "" || stalled) {
			out.Leader, out.Term = n.GetName(), n.GetTerm()
		}
	}
	out.OtherClusters = s.otherClusters()
	slices.SortStableFunc(out.Nodes, func(a, b *adminv1.NodeStatus) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return out, nil
}

// describeAll asks all members in parallel for their status.
func (s *Service) describeAll(ctx context.Context, members []cluster.Member, hash bool) []*adminv1.NodeStatus {
	out := make([]*adminv1.NodeStatus, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() { out[i] = s.describe(ctx, m, hash) })
	}
	asking.Wait()
	return out
}

// founding returns the nodes that this node is waiting for, or nil once it is in a cluster.
func (s *Service) founding(ctx context.Context) *adminv1.Founding {
	f, waits := s.node.Founding()
	if !waits {
		return nil
	}
	return &adminv1.Founding{Expected: uint32(f.Expect), Nodes: s.describeAll(ctx, f.Nodes, false)}
}

// historySince returns the time since which this node knows every change, in milliseconds since 1970.
func (s *Service) historySince() int64 {
	v := s.node.StaleView()
	defer v.Release()
	return int64(v.HistorySince())
}

// freshNever is the value of FreshMs for a node that was never proven up to date, or is unreachable.
const freshNever = math.MaxUint64

// describe asks one member about itself, for the status of the cluster that an operator sees. If another node answers at its
// address, the member counts as unreachable.
func (s *Service) describe(ctx context.Context, m cluster.Member, hash bool) *adminv1.NodeStatus {
	n := &adminv1.NodeStatus{Id: m.ID, Name: m.Name, Voter: m.Voter, RaftAddress: m.RaftAddress, GrpcAddress: m.GRPCAddress,
		State: "unreachable", FreshMs: freshNever}
	d, err := s.ask(ctx, m, hash)
	if err != nil {
		n.Reasons = []string{PlainReason(err)}
		if m.Revoked {
			n.Reasons = []string{notready.Revoked.Reason(s.node.Name() + " refuses its certificate")}
		}
		return n
	}
	n.State, n.AppliedIndex, n.Bindings, n.Ready = d.State, d.AppliedIndex, d.Bindings, d.Ready
	n.Version, n.StateHash, n.Reasons = d.Version, d.StateHash, d.Reasons
	n.FormatLevel, n.MaxFormatLevel = d.Level, d.MaxLevel
	n.TlsMode = string(d.TLSMode)
	n.Policy, n.Term, n.AwaitsVote, n.Unreached = d.Policy, d.Term, d.AwaitsVote, d.Unreached
	if !d.TLSNotAfter.IsZero() {
		n.TlsNotAfter = d.TLSNotAfter.Unix()
	}
	n.Name = cmp.Or(n.Name, d.Name)
	if d.Fresh >= 0 {
		n.FreshMs = uint64(d.Fresh.Milliseconds())
		// A node that starts has the cluster time of the old entries that it applies, until it has caught up.
		n.WallOffsetMs = d.WallOffset.Milliseconds()
	}
	return n
}

// PlainReason returns why a node does not answer, without the text that gRPC adds to the error.
func PlainReason(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "timed out"
	}
	if _, dial, ok := strings.Cut(err.Error(), "Error while dialing: "); ok { // gRPC keeps only the text of a failed dial
		return strings.TrimSuffix(dial, `"`)
	}
	type rpcError interface {
		error
		GRPCStatus() *status.Status
	}
	if e, is := errors.AsType[rpcError](err); is {
		return e.GRPCStatus().Message()
	}
	return err.Error()
}

func (s *Service) ask(ctx context.Context, m cluster.Member, hash bool) (cluster.Description, error) {
	switch {
	case m.ID == s.node.ID():
		return s.node.Describe(ctx, hash)
	case m.GRPCAddress == "":
		return cluster.Description{}, errors.New("its gRPC address is unknown")
	}
	d, err := s.peers.Describe(ctx, m.GRPCAddress, hash)
	if err == nil && d.NodeID != m.ID {
		err = fmt.Errorf("the node at %s is %s, not %s", m.GRPCAddress, d.NodeID, m.ID)
	}
	return d, err
}

// otherClusters lists nodes of other clusters that are in this cluster's gossip, where they should not be.
func (s *Service) otherClusters() []*adminv1.OtherCluster {
	var out []*adminv1.OtherCluster
	for _, c := range s.node.OtherClusters() {
		out = append(out, &adminv1.OtherCluster{ClusterId: c.ID, Nodes: toMembers(c.Nodes)})
	}
	return out
}

// Members returns the replicated membership as this node knows it.
func (s *Service) Members(context.Context, *adminv1.MembersRequest) (*adminv1.MembersResponse, error) {
	return &adminv1.MembersResponse{Members: toMembers(s.node.Members())}, nil
}

func toMembers(members []cluster.Member) []*adminv1.Member {
	var out []*adminv1.Member
	for _, m := range members {
		out = append(out, &adminv1.Member{Id: m.ID, Name: m.Name, RaftAddress: m.RaftAddress, GrpcAddress: m.GRPCAddress,
			Voter: m.Voter, Leader: m.Leader, Gossip: m.Gossip})
	}
	return out
}
