package cluster

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// snapshotPatience is how long the node retries when Raft refuses to take a snapshot. After a membership change, Raft refuses until the next
// entry is applied.
const snapshotPatience = 5 * time.Second

// Snapshot takes a snapshot of this node's state, and returns a reader for the snapshot. fsm.VerifySnapshot and Restore can read this format.
// If the argument consistent is true, the snapshot includes every entry committed before the call; otherwise it has the node's current state.
// The snapshot is written to the node's disk as the node's newest snapshot, and is read from there. So a slow reader does not keep old state
// in memory. The caller must close the reader.
//
// ctx limits the time for taking the snapshot, not for reading it. Errors are those of View, or Raft's reason for refusing a snapshot.
func (n *Node) Snapshot(ctx context.Context, consistent bool) (io.ReadCloser, error) {
	if consistent {
		if err := n.catchUp(ctx); err != nil {
			return nil, err
		}
	}
	r := n.raft.Load()
	if r == nil {
		return nil, fmt.Errorf("take snapshot: %w", ErrNotRunning)
	}
	for begun := n.instant(); ; {
		future, err := n.takeSnapshot(ctx, r)
		if err == nil {
			return openSnapshot(future)
		}
		if derr := n.divergence(); derr != nil {
			return nil, fmt.Errorf("take snapshot: %w", derr)
		}
		if n.instant()-begun > snapshotPatience || !pause(ctx, retryPause) {
			return nil, fmt.Errorf("take snapshot: %w", err)
		}
	}
}

// takeSnapshot asks Raft for a snapshot. Raft takes one at a time, even for callers that have stopped waiting. So only one caller asks Raft at
// a time, and the others wait for their turn.
func (n *Node) takeSnapshot(ctx context.Context, r *raft.Raft) (future raft.SnapshotFuture, err error) {
	select {
	case n.snapshotting <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	asked := make(chan raft.SnapshotFuture, 1)
	if err := await(ctx, func() error {
		defer func() { <-n.snapshotting }()
		f := r.Snapshot() // waits while Raft takes another
		asked <- f
		return f.Error()
	}); err != nil {
		return nil, err
	}
	return <-asked, nil
}

func openSnapshot(future raft.SnapshotFuture) (io.ReadCloser, error) {
	_, r, err := future.Open()
	if err != nil {
		return nil, fmt.Errorf("open snapshot: %w", err)
	}
	return r, nil
}

// longestSnapshotWait limits the pause before the node tries again to take a snapshot. It pauses because on a full disk each attempt takes,
// for a moment, space that the log needs.
const longestSnapshotWait = time.Minute

// snapshotByBytes takes a snapshot when the log has grown by enough octets (see Config.SnapshotBytes). Raft itself counts only entries.
func (n *Node) snapshotByBytes(ctx context.Context) {
	for wait := time.Second; pause(ctx, wait); {
		due, err := n.storage.SnapshotDue(n.cfg.SnapshotBytes)
		if err != nil {
			n.log.Warn("cannot find out whether a snapshot is due; retrying", "error", err)
		}
		if !due {
			wait = time.Second
			continue
		}
		// Raft refuses a snapshot shortly after a membership change, so a failure is retried.
		if err := await(ctx, n.raft.Load().Snapshot().Error); err == nil {
			wait = time.Second
		} else if ctx.Err() == nil {
			wait = min(2*wait, longestSnapshotWait)
			n.log.Debug("cannot take a snapshot yet; retrying", "error", err, "wait", wait)
		}
	}
}
