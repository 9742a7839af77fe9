package cluster

import (
	"github.com/leasehold/leasehold/cluster/internal/contract"
)

// Errors of this package. Test for them with errors.Is: a returned error wraps one of these and its cause.
var (
	// ErrNotLeader means that this node is not the leader, or is not ready to act as leader. The proposal is certainly not in the log.
	ErrNotLeader = contract.ErrNotLeader
	// ErrBusy means that Raft's queue stayed full. The proposal is certainly not in the log; the caller may retry on this node.
	ErrBusy = contract.ErrBusy
	// ErrUnknown means that the proposal may or may not be committed: leadership was lost, the node stopped, or the caller stopped waiting. It
	// is safe to propose a batch again, because the state machine detects duplicates by their sequence numbers.
	ErrUnknown = contract.ErrUnknown
	// ErrNotFresh means that the node's state may be stale: the node could not reach a leader, and has no recent confirmation that its
	// state is up to date.
	ErrNotFresh = contract.ErrNotFresh
	// ErrNoLeader means that this node knows of no leader that it can reach.
	ErrNoLeader = contract.ErrNoLeader
	// ErrNotRunning means that Run has not started Raft yet, or has ended.
	ErrNotRunning = contract.ErrNotRunning
	// ErrWrongCluster means that a peer belongs to another cluster.
	ErrWrongCluster = contract.ErrWrongCluster
	// ErrRemoved means that the node was removed from this cluster. It can join again only with an empty data directory.
	ErrRemoved = contract.ErrRemoved
	// ErrNoMember means that the cluster has no member with the given id or name.
	ErrNoMember = contract.ErrNoMember
	// ErrLastVoter means that the member is the last voter, so it cannot be removed or lose its vote.
	ErrLastVoter = contract.ErrLastVoter
	// ErrQuorum means that a membership change was refused, because the voters that answer would not be a majority after the change.
	ErrQuorum = contract.ErrQuorum
	// ErrInvalid means that a request has an invalid argument, such as a malformed address or an ambiguous name.
	ErrInvalid = contract.ErrInvalid
	// ErrTooOld means that a node cannot read the format level that the cluster uses or needs. The node must be upgraded.
	ErrTooOld = contract.ErrTooOld
)
