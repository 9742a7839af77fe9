package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/internal/storage"
)

// A node stops in steps. While it drains, it is not ready but does all its work. Once it is stopping, it asks Raft for nothing more.

// Drain begins a stop, and tells the other nodes.
func (rep *Replica) Drain() {
	if !rep.draining.Swap(true) {
		if err := rep.Announce(); err != nil {
			rep.log.Debug("the other nodes are not told that this one stops", "error", err)
		}
	}
	rep.changed.Notify()
}

// MarkFailed keeps Drain from announcing the stop as planned. The other nodes then report this one as down, and not as restarting.
func (rep *Replica) MarkFailed() { rep.failed.Store(true) }

// Draining reports whether Drain was called.
func (rep *Replica) Draining() bool { return rep.draining.Load() }

// Stopping reports whether Stop was called.
func (rep *Replica) Stopping() bool { return rep.stopping.Load() }

// Fail ends the node with err, unless another error is ending it already.
func (rep *Replica) Fail(err error) {
	select {
	case rep.fatal <- err:
	default:
	}
}

// Fatal delivers the first error of Fail.
func (rep *Replica) Fatal() <-chan error { return rep.fatal }

// Diverged ends the node, because it has applied other entries than the majority. The data directory records that, so it does not start again.
func (rep *Replica) Diverged(err error) {
	err = fmt.Errorf("data directory %q: node %s: %w: the node stops; set cluster.bootstrap_expect: 0 and empty the directory so that it joins again with a new id", rep.cfg.DataDir, rep.ID(), err)
	if !rep.diverged.CompareAndSwap(nil, &err) {
		return
	}
	rep.changed.Notify()
	rep.log.Error("node has diverged from its cluster; stopping it", "error", err)
	if serr := storage.MarkDiverged(rep.cfg.DataDir, err); serr != nil {
		err = errors.Join(err, fmt.Errorf("note in the data directory that the node has diverged: %w", serr))
	}
	rep.Fail(err)
}

// Divergence returns the error recorded by Diverged, or nil if the node has not diverged.
func (rep *Replica) Divergence() error {
	if err := rep.diverged.Load(); err != nil {
		return *err
	}
	return nil
}

// Stop waits until Raft has answered all requests or ctx ends, takes a last snapshot, and shuts Raft down.
func (rep *Replica) Stop(ctx context.Context) error {
	r := rep.raft.Load()
	rep.stopping.Store(true)
	unanswered := rep.requests.answered(ctx)
	rep.storage.HurrySnapshots()
	rep.finalSnapshot(r)
	rep.storage.AbortSnapshots() // Raft waits for one that is being written or received
	ended := r.Shutdown()
	rep.link.HangUp() // Raft waits for its goroutines, and they for peers that may be gone
	if err := ended.Error(); err != nil {
		return fmt.Errorf("shut down raft: %w", err)
	}
	return unanswered
}

// Limits for the snapshot that a node takes at a planned stop, so that its next start is quick.
const (
	finalSnapshotEntries = 8 << 20          // the snapshot is taken if the log has grown by this many octets
	finalSnapshotTimeout = 15 * time.Second // time limit, including the wait for a snapshot that is already being written
)

const noFinalSnapshot = "cannot take a last snapshot; the next start may take longer"

// finalSnapshot takes a snapshot before a planned stop if the log has grown: the node restores that faster than it would replay the log.
func (rep *Replica) finalSnapshot(r *raft.Raft) {
	if rep.storage.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), finalSnapshotTimeout, errors.New("snapshot takes too long"))
	defer cancel()
	// Wait for a snapshot that is being written: if it were broken off, all of the log before it would be replayed.
	after, pending := rep.storage.LogSinceSnapshot()
	for ; pending >= finalSnapshotEntries; after, pending = rep.storage.LogSinceSnapshot() {
		if !routine.Pause(ctx, routine.RetryPause) {
			rep.log.Info(noFinalSnapshot, "error", context.Cause(ctx))
			return
		}
	}
	if after < finalSnapshotEntries {
		return
	}
	if err := routine.Await(ctx, func() error { return r.Snapshot().Error() }); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		rep.log.Info(noFinalSnapshot, "error", err)
	}
}
