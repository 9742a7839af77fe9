package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/go-metrics/compat"
	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
)

// Diverged takes the node out of service because its state machine has applied different entries than a majority of the voters. err wraps
// fsm.ErrDiverged. Diverged may be called from any goroutine. After Diverged returns, the node serves no views or read indexes, accepts no
// proposals, takes no snapshots, and refuses to start again from its data directory. Node.Run then hands over leadership and returns the
// error.
func (n *Node) Diverged(err error) {
	err = fmt.Errorf("data directory %q: node %s: %w: the node stops; set cluster.bootstrap_expect: 0 and empty the directory so that it joins again with a new id", n.cfg.DataDir, n.ID(), err)
	if !n.diverged.CompareAndSwap(nil, &err) {
		return
	}
	n.changed.notify()
	n.log.Error("node has diverged from its cluster; stopping it", "error", err)
	if serr := storage.MarkDiverged(n.cfg.DataDir, err); serr != nil {
		err = errors.Join(err, fmt.Errorf("note in the data directory that the node has diverged: %w", serr))
	}
	n.fail(err)
}

// divergence returns the error recorded by Diverged, or nil if the node has not diverged.
func (n *Node) divergence() error {
	if err := n.diverged.Load(); err != nil {
		return *err
	}
	return nil
}

// servableView returns the state machine's view, or an error if the node has diverged. It checks after taking the view, so that it cannot miss
// a divergence that was detected before.
func (n *Node) servableView() (binding.History, error) {
	v := n.sm.View()
	if err := n.divergence(); err != nil {
		v.Release()
		return nil, err
	}
	return v, nil
}

// guardedMachine is a node's state machine as Raft sees it. Raft runs while the node's newest snapshot is still being restored; its calls
// to the state machine wait until that is done. Once the node has diverged, it makes no snapshots.
type guardedMachine struct {
	StateMachine
	node     *Node
	restored chan struct{} // closed when the newest snapshot is restored, or cannot be
	unread   error         // why it cannot be restored; written before restored is closed
}

// begin restores the newest snapshot.
func (g *guardedMachine) begin(from *storage.SnapshotReader) error {
	defer close(g.restored)
	if from == nil {
		return nil
	}
	defer from.Close() // no error is lost: the state machine has closed it already, and reported damage
	begun := time.Now()
	g.node.log.Info("restoring the newest snapshot", "file", from.Name())
	if g.unread = g.StateMachine.Restore(from); g.unread != nil {
		return g.unread
	}
	took := time.Since(begun)
	metrics.MeasureSince([]string{"raft", "fsm", "restore"}, begun) // as Raft does for the snapshots that it restores itself
	metrics.SetGauge([]string{"raft", "fsm", "lastRestoreDuration"}, float32(took.Milliseconds()))
	g.node.log.Info("restored the newest snapshot", "took", took.Round(time.Millisecond))
	return nil
}

// ready waits until the newest snapshot is restored. If that is impossible, the node is ending.
func (g *guardedMachine) ready() error {
	<-g.restored
	return g.unread
}

// Apply waits until the newest snapshot is restored, and then applies a log entry to the state machine.
func (g *guardedMachine) Apply(l *raft.Log) any {
	if err := g.ready(); err != nil {
		return err
	}
	return g.StateMachine.Apply(l)
}

// ApplyBatch waits until the newest snapshot is restored, and then applies log entries to the state machine.
func (g *guardedMachine) ApplyBatch(logs []*raft.Log) []any {
	if g.ready() != nil {
		return make([]any, len(logs)) // nobody waits for the results: the node never led
	}
	return g.StateMachine.ApplyBatch(logs)
}

// Snapshot starts a snapshot of the state machine for Raft. It fails if the node has diverged.
func (g *guardedMachine) Snapshot() (raft.FSMSnapshot, error) {
	if err := errors.Join(g.ready(), g.node.divergence()); err != nil {
		return nil, fmt.Errorf("take no snapshot: %w", err)
	}
	return g.StateMachine.Snapshot()
}

// Restore replaces the state machine's state with a snapshot that the leader has sent.
func (g *guardedMachine) Restore(from io.ReadCloser) error {
	if err := g.ready(); err != nil {
		return err
	}
	g.node.restoring.Store(true)
	defer g.node.restoring.Store(false)
	return g.StateMachine.Restore(from)
}

// keepCheckpoints makes all nodes compare what they have applied, regularly while entries are applied.
func (n *Node) keepCheckpoints(ctx context.Context) {
	for pause(ctx, n.cfg.CheckpointInterval) {
		if _, due := n.sm.Checkpoint(); !due {
			continue
		}
		level := slog.LevelInfo
		err := n.checkpoint(ctx)
		if errors.Is(err, errSplit) {
			level = slog.LevelError
		}
		if err != nil && ctx.Err() == nil {
			n.log.Log(ctx, level, "cannot compare what the nodes have applied; retrying", "error", err)
		}
	}
}

// checkpoint asks the voters for their newest checkpoints (hashes of what they have applied) and proposes the one that a majority has.
// A leader whose own checkpoint differs has diverged, not the others.
func (n *Node) checkpoint(ctx context.Context) error {
	voters := slices.DeleteFunc(n.Members(), func(m Member) bool { return !m.Voter })
	held := map[fsm.Checkpoint]int{}
	for d := range n.describeAll(ctx, voters) {
		if d.Checkpoint.Index != 0 {
			held[d.Checkpoint]++
		}
	}
	agreed, ok := majority(held, len(voters))
	if !ok {
		return fmt.Errorf("no majority of the %d voters has the same checkpoint: %w", len(voters), disagreement(held))
	}
	if n.sm.Applied() < agreed.Index {
		return fmt.Errorf("a majority has applied log entry %d, but this node has not yet", agreed.Index)
	}
	own, _ := n.sm.Checkpoint() // read after the others have answered: an earlier proposal may have replaced it meanwhile
	if err := own.Check(agreed); err != nil {
		n.Diverged(err)
		return err
	}
	if own != agreed {
		return nil // all have a newer checkpoint by now: compare next time
	}
	_, err := n.proposeAndWait(ctx, fsm.AppendCheckpoint(nil, agreed))
	return err
}

// majority is the checkpoint (a hash of what a node has applied) that more than half of the voters have.
func majority(held map[fsm.Checkpoint]int, voters int) (fsm.Checkpoint, bool) {
	for c, n := range held {
		if n > voters/2 {
			return c, true
		}
	}
	return fsm.Checkpoint{}, false
}

// Reasons why the voters have no common checkpoint.
var (
	errBehind = errors.New("some voters do not answer or are behind")
	errSplit  = errors.New("voters have applied different entries and no majority shows which are right: compare the nodes (leasehold status --state-hash), stop the wrong ones, set cluster.bootstrap_expect: 0 there and empty their data directories")
)

// disagreement is the reason why no checkpoint has a majority of the voters: either too few have applied that much, or there are two hashes at one
// log index, and both cannot be right.
func disagreement(held map[fsm.Checkpoint]int) error {
	at := map[uint64]bool{}
	for c := range held {
		if at[c.Index] {
			return fmt.Errorf("%w: number of voters with each checkpoint: %v", errSplit, held)
		}
		at[c.Index] = true
	}
	return errBehind
}
