package ingest

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// sinkGiver is a source that makes no resync, and hands its sink to the test.
type sinkGiver chan feed.Sink

func (s sinkGiver) Run(ctx context.Context, sink feed.Sink) error {
	s <- sink
	<-ctx.Done()
	return nil
}

func TestHeldRenewalDoesNotUndoAnotherScript(t *testing.T) {
	t.Parallel()
	c := newTrio(t, clustertest.SlowElections) // the scripts keep their sessions
	waittest.Until(t, "the format level is raised", func() bool { return c.Leader().FSM().Level() == fsm.MaxLevel })
	start := func() feed.Sink {
		s := make(sinkGiver, 1)
		c.start("radius", s)
		return <-s
	}
	renew := func(sink feed.Sink) {
		errtest.Must(t, sink.Change(t.Context(), upsert4(lease4(1))))
		errtest.Must(t, sink.Flush(t.Context()))
	}
	settle := func(sink feed.Sink) {
		receipt, err := sink.Receipt(t.Context())
		errtest.Must(t, err)
		<-receipt
	}
	holds := func(sink feed.Sink) bool { return sink.HoldsRenewals() }
	first := start()
	renew(first)
	settle(first)
	waittest.Until(t, "a script that is alone holds a renewal", func() bool { renew(first); return holds(first) })
	second := start()
	end := &ingestv1.End4{Address: lease4(1).Address, Reason: ingestv1.Reason_REASON_RELEASED}
	errtest.Must(t, second.Change(t.Context(), &ingestv1.Change{Change: &ingestv1.Change_End4{End4: end}}))
	settle(second)
	settle(first)
	v := c.Leader().FSM().View()
	defer v.Release()
	if _, _, leased := v.FindAddress(netip.MustParseAddr("192.0.2.1")); leased {
		t.Error("the released lease has come back")
	}
	for i, sink := range []feed.Sink{first, second} {
		renew(sink)
		if renew(sink); holds(sink) {
			t.Errorf("script %d holds a renewal beside the other", i+1)
		}
	}
}

// elected is a node of which only the present leadership is known.
type elected struct {
	Node
	leadership chan struct{}
}

func (e *elected) LeaderChanged() <-chan struct{} { return e.leadership }
func (e *elected) Now() binding.Time              { return 100 }

func TestNewScriptWaitsAfterAnElection(t *testing.T) {
	t.Parallel()
	script, agent := ingestv1.CommandEpoch(0), ingestv1.AgentEpoch(0)
	synctest.Test(t, func(t *testing.T) {
		node := new(elected)
		s := New(node, nil, nil, nil, nil)
		for _, c := range []struct {
			name          string
			epoch, former uint64
			resumes       bool
			lastBatch     binding.Time
			want          time.Duration
		}{
			{"a new script", script, script, false, 99, longestHold},
			{"the former script", script, script, true, 99, 0},
			{"an agent", agent, script, false, 99, 0},
			{"a source of agents", script, agent, false, 99, 0},
			{"a source that has fed this leader", script, script, false, 100, 0},
			{"a new script after the next election", script, script, false, 99, longestHold},
		} {
			node.leadership = make(chan struct{})
			begin, source := time.Now(), fsm.SourceState{LastBatch: c.lastBatch, Epochs: []fsm.EpochState{{Epoch: c.former}}}
			for range 2 { // only the first waits
				errtest.Must(t, s.awaitFormerScripts(t.Context(), fsm.Session{Epoch: c.epoch}, c.resumes, source))
			}
			if got := time.Since(begin); got != c.want {
				t.Errorf("%s waits %v, want %v", c.name, got, c.want)
			}
		}
	})
}
