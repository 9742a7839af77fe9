package cluster_test

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// savedMachine is a state machine whose snapshots are written once the gate is open.
type savedMachine struct {
	*fsm.FSM
	begun *atomic.Int64
	gate  <-chan struct{}
}

// Snapshot is one that waits.
func (m savedMachine) Snapshot() (raft.FSMSnapshot, error) {
	s, err := m.FSM.Snapshot()
	return savedState{s, m}, err
}

type savedState struct {
	raft.FSMSnapshot
	of savedMachine
}

// Persist waits at the gate.
func (s savedState) Persist(sink raft.SnapshotSink) error {
	s.of.begun.Add(1)
	<-s.of.gate
	return s.FSMSnapshot.Persist(sink)
}

// TestSnapshotsOfCallersWhoGaveUp asks for snapshots while one is written, and gives up: nobody waits longer for that, and nothing is written for it.
func TestSnapshotsOfCallersWhoGaveUp(t *testing.T) {
	var begun atomic.Int64
	gate := make(chan struct{})
	c := clustertest.New(t, clustertest.Options{
		Voters:  1,
		Config:  func(_ int, c *cluster.Config) { c.SnapshotInterval = time.Hour },
		Machine: func(_ *clustertest.Member, sm *fsm.FSM) cluster.StateMachine { return savedMachine{sm, &begun, gate} },
	})
	putLease(t, c, 1, 0, 1)
	n := c.Leader().Node()
	const callers = 5
	gone := errors.New("client is gone")
	ctx, giveUp := context.WithCancelCause(deadline(t))
	answers := make(chan error, callers)
	for range callers {
		go func() {
			_, err := n.Snapshot(ctx, false)
			answers <- err
		}()
	}
	c.Until("a snapshot is written", func() bool { return begun.Load() > 0 })
	giveUp(gone)
	defer close(gate)
	c.Until("all who gave up have returned", func() bool { return len(answers) == callers })
	for range callers {
		if err := <-answers; !errors.Is(err, gone) {
			t.Errorf("caller who gave up: %v", err)
		}
	}
	gate <- struct{}{}
	var saved io.ReadCloser
	taken := make(chan error, 1)
	go func() {
		var err error
		saved, err = n.Snapshot(deadline(t), false)
		taken <- err
	}()
	gate <- struct{}{}
	errtest.Must(t, <-taken)
	if err := saved.Close(); err != nil || begun.Load() != 2 {
		t.Errorf("%d snapshots written for one caller who gave up and one who did not: %v", begun.Load(), err)
	}
}
