package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/internal/notready"
)

// TransferLeadership hands over leadership to the voter with the given id or name. If idOrName is empty, it chooses the voter that has applied
// the most entries, preferring ready ones. It returns the new leader. Errors: ErrNotLeader, ErrNoMember, ErrInvalid.
func (n *Node) TransferLeadership(ctx context.Context, idOrName string) (Member, error) {
	if r := n.raft.Load(); r == nil || r.State() != raft.Leader {
		return Member{}, fmt.Errorf("transfer leadership: %w", ErrNotLeader)
	}
	return n.transfer(ctx, idOrName)
}

// transferAttempts is how often handing over is tried before the old leader stays.
const transferAttempts = 3

// handOver makes one attempt to transfer leadership. Raft accepts no entries meanwhile, so IsLeader returns false: callers then wait for the
// next leader instead of being refused repeatedly.
func (n *Node) handOver(ctx context.Context, m Member) error {
	n.handingOver.Store(true)
	n.changed.notify()
	defer func() {
		n.handingOver.Store(false)
		n.changed.notify()
	}()
	return n.ask(ctx, func(r *raft.Raft) raft.Future {
		return r.LeadershipTransferToServer(raft.ServerID(m.ID), place{m.RaftAddress, m.GRPCAddress, m.Name}.address())
	})
}

func (n *Node) transfer(ctx context.Context, to string) (Member, error) {
	var last error
	for range transferAttempts {
		m, err := n.transferTarget(ctx, to)
		if err != nil {
			return Member{}, fmt.Errorf("transfer leadership: %w", err)
		}
		if m.ID == n.ID() {
			return m, nil
		}
		if last = n.handOver(ctx, m); last == nil {
			m.Leader = true
			return m, nil
		}
		if errors.Is(last, raft.ErrNotLeader) {
			return Member{}, fmt.Errorf("transfer leadership: %w: %w", ErrNotLeader, last)
		}
		if !pause(ctx, retryPause) {
			break
		}
	}
	return Member{}, fmt.Errorf("transfer leadership: %w", last)
}

// transferTarget returns the named voter, or else the best voter that answers: a ready one if possible, and among those the one that has
// applied the most entries. Raft's own choice might be a dead node. A node that is stopping is never chosen: it would have to hand over again,
// and if all nodes stop together, leadership would go round in circles. If there is no target, the leader keeps leadership until it stops.
func (n *Node) transferTarget(ctx context.Context, to string) (Member, error) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.HeartbeatTimeout)
	defer cancel()
	if to != "" {
		m, err := n.lookup(to)
		if err == nil && !m.Voter {
			return m, fmt.Errorf("%w: %q has no vote", ErrInvalid, to)
		} else if err != nil {
			return m, err
		}
		if d, err := n.describe(ctx, m); err == nil && unfit(d) != "" { // a node that does not answer gRPC may still answer Raft
			return m, fmt.Errorf("%w: %q cannot lead: %s", ErrInvalid, to, unfit(d))
		}
		return m, nil
	}
	var best described
	errs := []error{fmt.Errorf("%w: no other voter can take over", ErrNoMember)}
	for d := range n.describeAll(ctx, n.Members()) {
		if !d.Member.Voter || d.Member.ID == n.ID() {
			continue
		}
		if why := unfit(d.Description); why != "" {
			errs = append(errs, fmt.Errorf("%s: %s", d.Member.Name, why))
			continue
		}
		if best.Member.ID == "" || (d.Ready && !best.Ready) || (d.Ready == best.Ready && d.AppliedIndex > best.AppliedIndex) {
			best = d
		}
	}
	if best.Member.ID == "" {
		return Member{}, errors.Join(errs...)
	}
	return best.Member, nil
}

// unfit returns the readiness reason for which a node must not become leader, or "" if there is none. Being behind is no such reason: Raft
// first brings the node up to date.
func unfit(d Description) string {
	for _, r := range d.Reasons {
		switch notready.KindOf(r) {
		case notready.Diverged, notready.Disk, notready.Draining, notready.Restoring, notready.Stopping:
			return r
		}
	}
	return ""
}

// transferWhileDraining hands over leadership whenever a draining node has it, until ctx ends. Handing over early, instead of at the stop,
// lets ingest and reads find the next leader while this node still answers all requests.
func (n *Node) transferWhileDraining(ctx context.Context) {
	for {
		changed := n.changed.wait()
		for n.draining.Load() && n.raft.Load().State() == raft.Leader {
			changed = n.changed.wait()
			wait := n.cfg.HeartbeatTimeout
			if n.transferOnce(ctx) {
				wait = retryPause
			}
			if !pause(ctx, wait) {
				return
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (n *Node) transferOnce(ctx context.Context) bool {
	began := n.instant()
	m, err := n.transfer(ctx, "")
	took := (n.instant() - began).Round(time.Millisecond)
	switch {
	case err == nil:
		n.log.Info("handed over leadership", "to", m.Name, "id", m.ID, "took", took)
		return true
	case errors.Is(err, ErrNoMember):
		n.log.Debug("no other voter can lead; keeping leadership", "error", err)
	case ctx.Err() == nil && !errors.Is(err, raft.ErrNotLeader):
		n.log.Warn("cannot hand over leadership yet; retrying", "took", took, "error", err)
	}
	return false
}
