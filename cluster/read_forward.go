package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/transport"
)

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
