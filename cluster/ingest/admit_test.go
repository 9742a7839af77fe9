package ingest

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// TestResyncWaitsForAMajority: while no follower applies, a resync stands still, and its agent hears that the node lives. Another source's
// lease passes it. One follower is enough for it to go on.
func TestResyncWaitsForAMajority(t *testing.T) {
	slowtest.Skip(t)
	var gates [3]atomic.Pointer[gated]
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections, Machine: func(m *clustertest.Member, sm *fsm.FSM) cluster.StateMachine {
		gates[m.Index].Store(newGated(sm))
		return gates[m.Index].Load()
	}})
	leader := c.Leader()
	s := New(leader.Node(), leader.FSM(), nil, nil, nil)
	s.patience = 50 * time.Millisecond
	addr := serve(t, s)
	var open func()
	for _, m := range c.Others(leader) {
		open = gates[m.Index].Load().shut()
		defer open()
	}
	const batches = 20
	agent := call(t, addr, "large", ingestv1.AgentEpoch(1))
	agent.welcome()
	agent.batch(resyncBegin(1))
	for i := range batches {
		agent.changes(uint64(i+2), leases(i*1000, 1000)...)
	}
	for last := uint64(0); ; {
		acked := agent.answer().GetAck().GetSequence()
		if acked > batches/2 {
			t.Fatalf("batch %d is acknowledged, although no follower applies anything", acked)
		}
		if acked == last && acked == batches/2 {
			break
		}
		last = acked
	}
	other := call(t, addr, "small", 1)
	other.welcome()
	other.changes(1, leases(batches*1000, 1)...)
	other.acked(1)
	open()
	for acked := uint64(0); acked != batches+1; { // an agent that waits gets its last acknowledgement again
		next := agent.answer().GetAck().GetSequence()
		if next < max(acked, batches/2) {
			t.Fatalf("batch %d is acknowledged after batch %d", next, acked)
		}
		acked = next
	}
}
