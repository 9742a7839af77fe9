package roster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/internal/survey"
	"github.com/leasehold/leasehold/cluster/transport"
	"github.com/leasehold/leasehold/internal/notready"
)

// TransferLeadership hands over leadership to the voter with the given id or name. If idOrName is empty, it chooses the voter that has applied
// the most entries, preferring ready ones. It returns the new leader. Errors: ErrNotLeader, ErrNoMember, ErrInvalid.
func (ro *Roster) TransferLeadership(ctx context.Context, idOrName string) (contract.Member, error) {
	if r := ro.replica.Raft(); r == nil || r.State() != raft.Leader {
		return contract.Member{}, fmt.Errorf("transfer leadership: %w", contract.ErrNotLeader)
	}
	return ro.transfer(ctx, idOrName)
}

// TransferBeforeStop hands over leadership if this node still has it. The node stops even if that fails.
func (ro *Roster) TransferBeforeStop(ctx context.Context) {
	if ro.replica.Raft().State() != raft.Leader {
		return
	}
	if _, err := ro.transfer(ctx, ""); err != nil && !errors.Is(err, contract.ErrNoMember) && !errors.Is(err, contract.ErrNotLeader) {
		ro.log.Warn("cannot hand over leadership; stopping without that", "error", err)
	}
}

// transferAttempts is how often handing over is tried before the old leader stays.
const transferAttempts = 3

func (ro *Roster) transfer(ctx context.Context, to string) (contract.Member, error) {
	var last error
	for range transferAttempts {
		m, err := ro.transferTarget(ctx, to)
		if err != nil {
			return contract.Member{}, fmt.Errorf("transfer leadership: %w", err)
		}
		if m.ID == ro.replica.ID() {
			return m, nil
		}
		if last = ro.replica.HandOver(ctx, m); last == nil {
			m.Leader = true
			return m, nil
		}
		if errors.Is(last, raft.ErrNotLeader) {
			return contract.Member{}, fmt.Errorf("transfer leadership: %w: %w", contract.ErrNotLeader, last)
		}
		wait := routine.RetryPause
		if to != "" && errors.Is(last, transport.ErrNotCaughtUp) { // its line may just have been mended
			wait = ro.cfg.HeartbeatTimeout
		}
		if !routine.Pause(ctx, wait) {
			break
		}
	}
	return contract.Member{}, fmt.Errorf("transfer leadership: %w", last)
}

// transferTarget returns the named voter, or else the best voter that answers: a ready one if possible, and among those the one that has
// applied the most entries. Raft's own choice might be a dead node. A node that is stopping is never chosen: it would have to hand over again,
// and if all nodes stop together, leadership would go round in circles. If there is no target, the leader keeps leadership until it stops.
func (ro *Roster) transferTarget(ctx context.Context, to string) (contract.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, ro.cfg.HeartbeatTimeout)
	defer cancel()
	if to != "" {
		m, err := contract.Lookup(ro.replica.Members(), to)
		if err == nil && !m.Voter {
			return m, fmt.Errorf("%w: %q has no vote", contract.ErrInvalid, to)
		} else if err != nil {
			return m, err
		}
		if d, err := ro.survey.Describe(ctx, m); err == nil && unfit(d) != "" { // a node that does not answer gRPC may still answer Raft
			return m, fmt.Errorf("%w: %q cannot lead: %s", contract.ErrInvalid, to, unfit(d))
		}
		return m, nil
	}
	var best survey.Described
	errs := []error{fmt.Errorf("%w: no other voter can take over", contract.ErrNoMember)}
	for d := range ro.survey.DescribeAll(ctx, ro.replica.Members()) {
		if !d.Member.Voter || d.Member.ID == ro.replica.ID() {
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
		return contract.Member{}, errors.Join(errs...)
	}
	return best.Member, nil
}

// unfit returns the readiness reason for which a node must not become leader, or "" if there is none. Being behind is no such reason: Raft
// first brings the node up to date.
func unfit(d contract.Description) string {
	for _, r := range d.Reasons {
		switch notready.KindOf(r) {
		case notready.Diverged, notready.Disk, notready.Draining, notready.Restoring, notready.Receiving, notready.Stopping:
			return r
		}
	}
	return ""
}

// TransferWhileDraining hands over leadership whenever a draining node has it, until ctx ends. Handing over early, instead of at the stop,
// lets ingest and reads find the next leader while this node still answers all requests.
func (ro *Roster) TransferWhileDraining(ctx context.Context) {
	for {
		changed := ro.replica.Changed()
		for ro.replica.Draining() && ro.replica.Raft().State() == raft.Leader {
			changed = ro.replica.Changed()
			wait := ro.cfg.HeartbeatTimeout
			if ro.transferOnce(ctx) {
				wait = routine.RetryPause
			}
			if !routine.Pause(ctx, wait) {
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

func (ro *Roster) transferOnce(ctx context.Context) bool {
	began := ro.replica.Instant()
	m, err := ro.transfer(ctx, "")
	took := (ro.replica.Instant() - began).Round(time.Millisecond)
	switch {
	case err == nil:
		ro.log.Info("handed over leadership", "to", m.Name, "id", m.ID, "took", took)
		return true
	case errors.Is(err, contract.ErrNoMember):
		ro.log.Debug("no other voter can lead; keeping leadership", "error", err)
	case ctx.Err() == nil && !errors.Is(err, raft.ErrNotLeader):
		ro.log.Warn("cannot hand over leadership yet; retrying", "took", took, "error", err)
	}
	return false
}
