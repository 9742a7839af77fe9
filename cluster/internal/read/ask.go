package read

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/internal/survey"
	"github.com/leasehold/leasehold/cluster/transport"
)

// ReadIndex returns a log index that covers every entry committed before the call. It works on any node. While a request to the leader is in
// progress, new calls wait, and are then answered together by one further request. Errors: ErrNoLeader, ErrNotLeader, ErrNotRunning, or the
// error of the peer or of ctx.
func (c *Confirmer) ReadIndex(ctx context.Context) (contract.ReadIndex, error) {
	return c.asReader.join(ctx)
}

// askIndex gets a read index, from this node if it leads, else from the leader.
func (c *Confirmer) askIndex(ctx context.Context) (contract.ReadIndex, error) {
	r := c.replica.Raft()
	if r == nil {
		return contract.ReadIndex{}, contract.ErrNotRunning
	}
	if r.State() == raft.Leader {
		return c.asLeader.join(ctx)
	}
	addr, id := r.LeaderWithID()
	if id == "" {
		return contract.ReadIndex{}, contract.ErrNoLeader
	}
	ctx, cancel := c.whileLeader(ctx, id)
	defer cancel()
	ri, confirmed, err := c.askLeader(ctx, id, addr)
	if now := c.replica.Term(); err == nil && !confirmed && now > ri.Term {
		err = fmt.Errorf("%w: this voter is in term %d, the leader in term %d", contract.ErrNotLeader, now, ri.Term)
	}
	if err != nil {
		return contract.ReadIndex{}, fmt.Errorf("ask leader %s for a read index: %w", id, err)
	}
	return ri, nil
}

// askLeader asks the leader for a read index. If confirmed is false, this node must confirm the leader's term.
func (c *Confirmer) askLeader(ctx context.Context, id raft.ServerID, addr raft.ServerAddress) (ri contract.ReadIndex, confirmed bool, err error) {
	last := c.replica.Raft().LastIndex()
	if a, ok := c.askByRaftPort(ctx, id, addr, transport.IndexRequest{LastIndex: last, Idle: c.idle()}); ok {
		return contract.ReadIndex{Index: a.Index, Term: a.Term}, !a.Unproven, nil
	}
	peer, err := c.survey.Address(string(id))
	if err != nil {
		return contract.ReadIndex{}, false, fmt.Errorf("%w: %w", contract.ErrNoLeader, err)
	}
	return c.peers.ReadIndex(ctx, peer, c.replica.ClusterID(), contract.Reader{NodeID: c.replica.ID(), LastIndex: last})
}

// askByRaftPort asks another node for its read index or term without gRPC. If ok is false, there is no answer, and the caller asks by gRPC.
func (c *Confirmer) askByRaftPort(ctx context.Context, id raft.ServerID, addr raft.ServerAddress, r transport.IndexRequest) (a transport.IndexAnswer, ok bool) {
	r.NodeID, r.ClusterID = c.replica.ID(), c.replica.ClusterID()
	if c.replica.Asker() == nil || r.ClusterID == "" {
		return a, false
	}
	a, err := c.replica.Asker().AskIndex(ctx, id, addr, r)
	return a, err == nil
}

// leaderPatience is how long the leader may take to answer before this node checks whether it still leads.
const leaderPatience = 10 * time.Millisecond

// whileLeader bounds a call to the leader: it ends soon after this node learns of another leader or of none. So a dead leader delays nobody for
// longer than the election takes.
func (c *Confirmer) whileLeader(ctx context.Context, id raft.ServerID) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, survey.Timeout)
	endWatch := routine.After(leaderPatience, func() {
		for ctx.Err() == nil {
			changed := c.replica.Changed()
			if _, now := c.replica.Raft().LeaderWithID(); now != id {
				cancel()
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	})
	return ctx, func() {
		cancel()
		endWatch()
	}
}
