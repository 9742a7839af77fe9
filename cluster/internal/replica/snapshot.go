package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/routine"
)

// snapshotPatience is how long the node retries when Raft refuses to take a snapshot. After a membership change, Raft refuses until the next
// entry is applied.
const snapshotPatience = 5 * time.Second

// Snapshot makes Raft take a snapshot, and returns a reader of its file. The caller must close the reader.
func (rep *Replica) Snapshot(ctx context.Context) (io.ReadCloser, error) {
	r := rep.raft.Load()
	if r == nil {
		return nil, fmt.Errorf("take snapshot: %w", contract.ErrNotRunning)
	}
	for begun := rep.Instant(); ; {
		future, err := rep.takeSnapshot(ctx, r)
		if err == nil {
			return openSnapshot(future)
		}
		if derr := rep.Divergence(); derr != nil {
			return nil, fmt.Errorf("take snapshot: %w", derr)
		}
		if rep.Instant()-begun > snapshotPatience || !routine.Pause(ctx, routine.RetryPause) {
			return nil, fmt.Errorf("take snapshot: %w", err)
		}
	}
}

// takeSnapshot asks Raft for a snapshot. Raft takes one at a time, even for callers that have stopped waiting. So only one caller asks Raft at
// a time, and the others wait for their turn.
func (rep *Replica) takeSnapshot(ctx context.Context, r *raft.Raft) (future raft.SnapshotFuture, err error) {
	select {
	case rep.snapshotting <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	taken := make(chan raft.SnapshotFuture, 1)
	if err := routine.Await(ctx, func() error {
		defer func() { <-rep.snapshotting }()
		f := r.Snapshot() // waits while Raft takes another
		taken <- f
		return f.Error()
	}); err != nil {
		return nil, err
	}
	return <-taken, nil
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

// SnapshotByBytes takes a snapshot when the log has grown by enough octets (see Config.SnapshotBytes). Raft itself counts only entries.
// SnapshotByBytes also takes a snapshot after the format level has risen: see fsm.FSM.RaisedAt.
func (rep *Replica) SnapshotByBytes(ctx context.Context) {
	for wait := time.Second; routine.Pause(ctx, wait); {
		due, err := rep.storage.SnapshotDue(rep.cfg.SnapshotBytes)
		if err != nil {
			rep.log.Warn("cannot find out whether a snapshot is due; retrying", "error", err)
			rep.storage.SnapshotFailed(err)
		}
		if !due && rep.sm.RaisedAt() <= rep.storage.SnapshotIndex() {
			wait = time.Second
			continue
		}
		// Raft refuses a snapshot shortly after a membership change, so a failure is retried.
		if err := routine.Await(ctx, rep.raft.Load().Snapshot().Error); err == nil {
			wait = time.Second
		} else if ctx.Err() == nil {
			if wait > time.Second && !errors.Is(err, raft.ErrNothingNewToSnapshot) { // it has failed before
				rep.storage.SnapshotFailed(err)
			}
			wait = min(2*wait, longestSnapshotWait)
			rep.log.Debug("cannot take a snapshot yet; retrying", "error", err, "wait", wait)
		}
	}
}
