package forward

import (
	"context"
	"fmt"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/access"
)

// Node is the part of *cluster.Node that this package uses.
type Node interface {
	// ID returns this node's id.
	ID() string
	// IsLeader reports whether this node is the leader and accepts proposals for new log entries.
	IsLeader() bool
	// Leader returns the leader that this node knows of, or false if it knows of none.
	Leader() (cluster.Member, bool)
	// LeaderChanged returns a channel that is closed when the result of IsLeader or Leader may have changed.
	LeaderChanged() <-chan struct{}
}

// Leader returns the gRPC address of the leader, or "" if n itself is the leader. ok is false if n knows of no leader that can take calls.
func Leader(n Node) (addr string, ok bool) {
	if n.IsLeader() {
		return "", true
	}
	m, ok := n.Leader()
	return m.GRPCAddress, ok && m.ID != n.ID() && m.GRPCAddress != ""
}

// Await is like Leader, but waits until there is a leader, for example during an election. The argument "hold" is the timeout for this wait.
// The argument "forwarded" is true if another node has already forwarded the call to n. In that case Await fails unless n is the leader.
//
// Errors: cluster.ErrNoLeader after the timeout, cluster.ErrNotLeader if the call was forwarded to the wrong node, the cause of ctx if
// ctx ends, or that of access.CheckRevoked.
func Await(ctx context.Context, n Node, forwarded bool, hold time.Duration) (addr string, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, hold, fmt.Errorf("waited %v for a leader: %w", hold, cluster.ErrNoLeader))
	defer cancel()
	for {
		changed := n.LeaderChanged()
		addr, ok := Leader(n)
		switch {
		case ok && addr != "" && forwarded:
			return "", fmt.Errorf("forwarded to the wrong node: %w", cluster.ErrNotLeader)
		case ok:
			return addr, access.CheckRevoked(ctx) // the node may have got revocations while the call waited
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return "", context.Cause(ctx)
		}
	}
}
