package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// Errors of this package. Test for them with errors.Is: a returned error wraps one of these and its cause.
var (
	// ErrNotLeader means that this node is not the leader, or is not ready to act as leader. The proposal is certainly not in the log.
	ErrNotLeader = errors.New("not the leader")
	// ErrBusy means that Raft's queue stayed full. The proposal is certainly not in the log; the caller may retry on this node.
	ErrBusy = errors.New("log is busy")
	// ErrUnknown means that the proposal may or may not be committed: leadership was lost, the node stopped, or the caller stopped waiting. It
	// is safe to propose a batch again, because the state machine detects duplicates by their sequence numbers.
	ErrUnknown = errors.New("outcome unknown")
	// ErrNotFresh means that the node's state may be stale: the node could not reach a leader, and has no recent confirmation that its
	// state is up to date.
	ErrNotFresh = errors.New("cannot prove that the state is up to date")
	// ErrNoLeader means that this node knows of no leader that it can reach.
	ErrNoLeader = errors.New("no leader")
	// ErrNotRunning means that Run has not started Raft yet, or has ended.
	ErrNotRunning = errors.New("node is not running")
	// ErrWrongCluster means that a peer belongs to another cluster.
	ErrWrongCluster = errors.New("wrong cluster")
	// ErrRemoved means that the node was removed from this cluster. It can join again only with an empty data directory.
	ErrRemoved = errors.New("removed from the cluster")
	// ErrNoMember means that the cluster has no member with the given id or name.
	ErrNoMember = errors.New("no such member")
	// ErrLastVoter means that the member is the last voter, so it cannot be removed or lose its vote.
	ErrLastVoter = errors.New("last voter")
	// ErrQuorum means that a membership change was refused, because the voters that answer would not be a majority after the change.
	ErrQuorum = errors.New("the cluster would lose its quorum")
	// ErrInvalid means that a request has an invalid argument, such as a malformed address or an ambiguous name.
	ErrInvalid = errors.New("invalid request")
)

// proposalError turns the error of a Raft future into one that says whether the proposal can be in the log.
func proposalError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w: %w", ErrBusy, err)
	}
	return fmt.Errorf("%w: %w", ErrUnknown, err)
}

// changeError is like proposalError for a failed membership change: the result shows whether the change can be in the Raft log.
func changeError(what string, err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%s: %w: %w", what, ErrUnknown, err)
	}
	return fmt.Errorf("%s: %w", what, proposalError(err))
}
