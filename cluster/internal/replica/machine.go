package replica

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/go-metrics/compat"
	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/storage"
)

// guardedMachine is a node's state machine as Raft sees it. Raft runs while the node's newest snapshot is still being restored; its calls
// to the state machine wait until that is done. Once the node has diverged, it makes no snapshots.
type guardedMachine struct {
	Machine
	replica  *Replica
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
	g.replica.log.Info("restoring the newest snapshot", "file", from.Name())
	g.unread = g.Machine.Restore(from)
	if g.unread != nil {
		return g.unread
	}
	took := time.Since(begun)
	metrics.MeasureSince([]string{"raft", "fsm", "restore"}, begun) // as Raft does for the snapshots that it restores itself
	metrics.SetGauge([]string{"raft", "fsm", "lastRestoreDuration"}, float32(took.Milliseconds()))
	g.replica.log.Info("restored the newest snapshot", "took", took.Round(time.Millisecond))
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
	return g.Machine.Apply(l)
}

// ApplyBatch waits until the newest snapshot is restored, and then applies log entries to the state machine.
func (g *guardedMachine) ApplyBatch(logs []*raft.Log) []any {
	if g.ready() != nil {
		return make([]any, len(logs)) // nobody waits for the results: the node never led
	}
	return g.Machine.ApplyBatch(logs)
}

// Snapshot starts a snapshot of the state machine for Raft. It fails if the node has diverged.
func (g *guardedMachine) Snapshot() (raft.FSMSnapshot, error) {
	if err := errors.Join(g.ready(), g.replica.Divergence()); err != nil {
		return nil, fmt.Errorf("take no snapshot: %w", err)
	}
	return g.Machine.Snapshot()
}

// Restore replaces the state machine's state with a snapshot that the leader has sent.
func (g *guardedMachine) Restore(from io.ReadCloser) error {
	if err := g.ready(); err != nil {
		return err
	}
	g.replica.installing.Store(true)
	defer g.replica.installing.Store(false)
	return g.Machine.Restore(from)
}

// Installing reports whether the state machine is reading a snapshot that the leader has sent.
func (rep *Replica) Installing() bool { return rep.installing.Load() }
