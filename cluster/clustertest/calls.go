package clustertest

import (
	"context"
	"fmt"

	"github.com/leasehold/leasehold/cluster"
)

// calls implements one node's calls to the peer service as direct function calls, without gRPC.
type calls struct {
	cluster *Cluster
	from    int
}

var _ cluster.Peers = (*calls)(nil)

// call runs do on the node at addr. The request and the reply are both subject to the injected faults.
func call[T any](ctx context.Context, c *calls, addr string, kind Kind, do func(*cluster.Node) (T, error)) (T, error) {
	var none T
	m := c.cluster.at(addr)
	if m == nil {
		return none, fmt.Errorf("no node at %s", addr)
	}
	if err := c.cluster.faults.pass(Message{From: c.from, To: m.Index, Kind: kind}); err != nil {
		return none, err
	}
	node := m.running.Load()
	if node == nil {
		return none, fmt.Errorf("%s: connection refused", addr)
	}
	v, err := do(node)
	if perr := c.cluster.faults.pass(Message{From: m.Index, To: c.from, Kind: kind, Reply: true}); perr != nil {
		return none, perr
	}
	if ctx.Err() != nil {
		return none, ctx.Err()
	}
	return v, err
}

// ReadIndex asks the leader for a read index. If proven is false, the requesting node must confirm the term.
func (c *calls) ReadIndex(ctx context.Context, addr, clusterID string, by cluster.Reader) (ri cluster.ReadIndex, proven bool, err error) {
	ri, err = call(ctx, c, addr, ReadIndex, func(n *cluster.Node) (ri cluster.ReadIndex, err error) {
		ri, proven, err = n.ServeReadIndex(ctx, clusterID, by)
		return ri, err
	})
	return ri, proven, err
}

// Term asks a node of the test cluster for its term.
func (c *calls) Term(ctx context.Context, addr, clusterID string) (cluster.TermReport, error) {
	return call(ctx, c, addr, Term, func(n *cluster.Node) (cluster.TermReport, error) { return n.ServeTerm(clusterID) })
}

// Describe asks a node for its description, by a direct call.
func (c *calls) Describe(ctx context.Context, addr string, stateHash bool) (cluster.Description, error) {
	return call(ctx, c, addr, Describe, func(n *cluster.Node) (cluster.Description, error) { return n.Describe(ctx, stateHash) })
}

// Members asks a node of the test cluster for the membership that it knows.
func (c *calls) Members(ctx context.Context, addr string) ([]cluster.Member, error) {
	return call(ctx, c, addr, Describe, func(n *cluster.Node) ([]cluster.Member, error) { return n.Members(), nil })
}

// Join asks the node at addr to add a member. A node that is not the leader forwards the request to the leader.
func (c *calls) Join(ctx context.Context, addr string, r cluster.JoinRequest) (string, error) {
	return call(ctx, c, addr, Join, func(n *cluster.Node) (string, error) {
		if n.IsLeader() {
			return n.Join(ctx, r)
		}
		leader, ok := n.Leader()
		if !ok {
			return "", cluster.ErrNoLeader
		}
		next := &calls{cluster: c.cluster, from: c.cluster.at(addr).Index}
		return call(ctx, next, leader.GRPCAddress, Join, func(l *cluster.Node) (string, error) { return l.Join(ctx, r) })
	})
}
