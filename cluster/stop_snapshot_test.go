package cluster_test

import (
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// endlessMachine is a state machine whose snapshots take for ever, as those of a large state on a slow disk nearly do.
type endlessMachine struct {
	*fsm.FSM
	begun chan struct{}
}

// Snapshot is one that has no end.
func (m endlessMachine) Snapshot() (raft.FSMSnapshot, error) { return m, nil }

// Persist writes until it is not let.
func (m endlessMachine) Persist(sink raft.SnapshotSink) error {
	select {
	case m.begun <- struct{}{}:
	default:
	}
	for {
		if _, err := sink.Write(make([]byte, 1)); err != nil {
			return err
		}
	}
}

// Release does nothing.
func (m endlessMachine) Release() {}

// TestStopBreaksASnapshotOff stops a node that writes a snapshot: it does not wait until that is written, and leaves nothing of it.
func TestStopBreaksASnapshotOff(t *testing.T) {
	begun := make(chan struct{}, 1)
	c := clustertest.New(t, clustertest.Options{
		Voters:  1,
		Config:  func(_ int, c *cluster.Config) { c.SnapshotThreshold, c.SnapshotInterval = 4, 20*time.Millisecond },
		Machine: func(_ *clustertest.Member, sm *fsm.FSM) cluster.StateMachine { return endlessMachine{sm, begun} },
	})
	m := c.Leader()
	for i := uint64(1); len(begun) == 0; i++ {
		putLease(t, c, i, int(i), 1)
	}
	m.Stop()
	left, err := filepath.Glob(filepath.Join(m.Dir, "snapshots", "*"))
	if err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// slowMachine is a state machine whose snapshots take two seconds longer.
type slowMachine struct {
	*fsm.FSM
	begun chan struct{}
}

// Snapshot is a slow one.
func (m slowMachine) Snapshot() (raft.FSMSnapshot, error) {
	s, err := m.FSM.Snapshot()
	return slowSnapshot{s, m.begun}, err
}

type slowSnapshot struct {
	raft.FSMSnapshot
	begun chan struct{}
}

// Persist begins late.
func (s slowSnapshot) Persist(sink raft.SnapshotSink) error {
	s.begun <- struct{}{}
	<-time.After(2 * time.Second) // simulates a slow disk, so that the node is stopped while it writes
	return s.FSMSnapshot.Persist(sink)
}

// TestStopFinishesASnapshotOfMuchLog stops a node while it writes a snapshot that spares it much log at the next start. It finishes that snapshot,
// and takes no other.
func TestStopFinishesASnapshotOfMuchLog(t *testing.T) {
	slowtest.Skip(t)
	const much = 9 << 20
	begun := make(chan struct{}, 10)
	c := clustertest.New(t, clustertest.Options{
		Voters:  1,
		Config:  func(_ int, c *cluster.Config) { c.SnapshotBytes = much },
		Machine: func(_ *clustertest.Member, sm *fsm.FSM) cluster.StateMachine { return slowMachine{sm, begun} },
	})
	m := c.Leader()
	for i, octets := uint64(1), 0; octets < much; i++ {
		putLease(t, c, i, 1, 1000)
		octets += len(lease(t, 1, i, 1, 1000, 3600))
	}
	select {
	case <-begun:
	case <-time.After(time.Minute):
		t.Fatal("no snapshot was begun")
	}
	m.Stop()
	left, err := filepath.Glob(filepath.Join(m.Dir, "snapshots", "*[0-9]"))
	if err != nil || len(left) != 1 || len(begun) > 0 {
		t.Errorf("finished snapshots: %v, %v; %d more were begun; want the first alone", left, err, len(begun))
	}
}

// endlessRestore is a state machine whose restore reads for ever, as that of a large state on a slow disk nearly does.
type endlessRestore struct {
	*fsm.FSM
	begun chan struct{}
}

// Restore reads a snapshot that has no end.
func (m endlessRestore) Restore(from io.ReadCloser) error {
	close(m.begun)
	return m.FSM.Restore(endlessReader{from})
}

type endlessReader struct{ io.ReadCloser }

// Read reads nothing until it is not let.
func (r endlessReader) Read([]byte) (int, error) {
	for {
		if _, err := r.ReadCloser.Read(nil); err != nil {
			return 0, err
		}
	}
}

// TestStopBreaksTheRestoreOff stops a node that restores its snapshot: it does not wait until that is read, and its next start has everything.
func TestStopBreaksTheRestoreOff(t *testing.T) {
	var begun chan struct{}
	c := clustertest.New(t, clustertest.Options{Voters: 1, Config: smallSnapshots, Machine: func(_ *clustertest.Member, sm *fsm.FSM) cluster.StateMachine {
		if begun != nil {
			return endlessRestore{sm, begun}
		}
		return sm
	}, Deps: func(_ *clustertest.Member, d *cluster.Deps) {
		d.Discovery = struct{ cluster.Discovery }{d.Discovery} // so that Start does not wait for the gossip, which begins after the restore
	}})
	m := c.Leader()
	var seq uint64
	fillUntilSnapshots(t, c, m, &seq)
	m.Stop()
	want, err := rebuilt(m.Dir)
	errtest.Must(t, err)
	begun = make(chan struct{})
	m.Start()
	<-begun
	m.Stop()
	if err := m.Err(); err != nil {
		t.Errorf("the node ended with %v", err)
	}
	if got, err := rebuilt(m.Dir); got != want || err != nil {
		t.Errorf("the files have %s, %v; want %s", got, err, want)
	}
	begun = nil
	m.Start()
	c.WaitReady(m)
}
