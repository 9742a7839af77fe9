package cluster

import (
	"context"
	"io"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/partial"
)

// View returns a view that includes every entry committed before the call. It asks the leader for its commit index (the "read index"), and
// waits until this node has applied the log up to that index. The caller must release the view.
//
// Without a leader, View waits up to Config.ReadHold. After that, View still succeeds if the node was confirmed to be up to date at most
// Config.MaxStaleness ago, and that is no longer than 10 s or an election; otherwise View returns ErrNotFresh. View returns the error of ctx if
// ctx ends first, and fsm.ErrDiverged if the node has applied different entries than the majority (see Diverged).
func (n *Node) View(ctx context.Context) (binding.View, error) { return n.History(ctx) }

// History is like View, but the result also gives access to the changes in log order.
func (n *Node) History(ctx context.Context) (binding.History, error) {
	v, err := n.gate.View(ctx)
	if err != nil {
		return nil, err
	}
	return v, nil
}

// StoreView is like View, but the result has all methods of the store's view.
func (n *Node) StoreView(ctx context.Context) (*store.View, error) { return n.gate.View(ctx) }

// Latest returns this node's current state and history of changes, without asking the leader. The caller must call Fresh afterwards to check
// that the state is recent enough to serve, and must release the result.
func (n *Node) Latest() binding.History { return n.sm.View() }

// Feed returns the stream of lease changes that this node applies. A change appears in the stream only after new views include that change.
func (n *Node) Feed() binding.Feed {
	n.reads.NoteRead() // keeps the node from counting as idle while its subscribers are busy, not waiting
	return n.sm.Feed()
}

// StaleView returns this node's current state, however old it is, without asking the leader. The caller must release the view.
func (n *Node) StaleView() *store.View { return n.sm.View() }

// Fresh returns how long ago the node last confirmed with the leader that it had every committed entry. Fresh returns false if there was no
// such confirmation yet, or if the node has applied different entries than the majority (see Diverged). The age is measured on the node's
// monotonic clock, so changes of wall clocks do not affect it.
func (n *Node) Fresh() (time.Duration, bool) { return n.reads.Fresh() }

// ViewAlone returns the leases that this node has, if it gives partial answers; otherwise nil. It does not wait. The caller must release the
// view. See Config.MaxIsolation.
func (n *Node) ViewAlone() partial.View { return n.gate.ViewAlone() }

// AnswersAlone reports whether the node gives partial answers just now.
func (n *Node) AnswersAlone() bool { return n.PartialStatus().Left > 0 }

// PartialStatus says whether the node gives partial answers, for how long, or why not.
func (n *Node) PartialStatus() partial.Status { return n.gate.PartialStatus() }

// ServedView returns the state from which the node answers relays, however old it is. After a start alone, that is newer than
// StaleView. The caller must release the view.
func (n *Node) ServedView() *store.View { return n.gate.ServedView() }

// Replayed returns the state that the node has read from its own log after its start, and the time by which it answers from it. It returns nil
// if the node answers from Raft's state. The caller must only read.
func (n *Node) Replayed() (*fsm.FSM, binding.Time) { return n.gate.Replayed() }

// ExpectsLeases reports whether feeders are about to deliver IPv6 leases that the view lacks, because an outage has just ended. It is true for
// at most Config.ReadHold, so that a dead agent costs no more.
func (n *Node) ExpectsLeases(v binding.View) bool {
	stored, ok := v.(*store.View)
	return ok && n.gate.ExpectsLeases(stored)
}

// ReadIndex returns a log index that covers every entry committed before the call. It works on any node. While a request to the leader is in
// progress, new calls wait, and are then answered together by one further request. Errors: ErrNoLeader, ErrNotLeader, ErrNotRunning, or the
// error of the peer or of ctx.
func (n *Node) ReadIndex(ctx context.Context) (ReadIndex, error) { return n.reads.ReadIndex(ctx) }

// ServeReadIndex returns a log index that covers every entry committed before the call. It fails unless this node is the leader. The parameter by
// describes the requesting node. Unless by.Idle is set, the leader afterwards notifies that node of each commit immediately.
//
// If the requesting node and the leader together are a majority of the voters, the leader asks no other voter, and the result "proven" is
// false. The index is then valid only if the requesting node is not in a newer term when the answer arrives. This check is as safe as a
// confirmation by other voters, because the requesting node checks its term after the call began.
func (n *Node) ServeReadIndex(ctx context.Context, clusterID string, by Reader) (ri ReadIndex, proven bool, err error) {
	return n.reads.ServeReadIndex(ctx, clusterID, by)
}

// Snapshot takes a snapshot of this node's state, and returns a reader for the snapshot. fsm.VerifySnapshot and Restore can read this format.
// If the argument consistent is true, the snapshot includes every entry committed before the call; otherwise it has the node's current state.
// The snapshot is written to the node's disk as the node's newest snapshot, and is read from there. So a slow reader does not keep old state
// in memory. The caller must close the reader.
//
// ctx limits the time for taking the snapshot, not for reading it. Errors are those of View, or Raft's reason for refusing a snapshot.
func (n *Node) Snapshot(ctx context.Context, consistent bool) (io.ReadCloser, error) {
	if consistent {
		if err := n.gate.CatchUp(ctx); err != nil {
			return nil, err
		}
	}
	return n.replica.Snapshot(ctx)
}
