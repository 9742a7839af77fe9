package ingest

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/logtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// TestMissingAgentIsTrouble: for a source that agents feed, after a grace time, and also for a leader that has never seen them. Commands are not missed.
func TestMissingAgentIsTrouble(t *testing.T) {
	n := newLone(t)
	waittest.Until(t, "the cluster knows agents", func() bool { return n.state.Level() == fsm.MaxLevel })
	var log logtest.Buffer
	s := New(n, n.state, nil, slog.New(slog.NewTextHandler(&log, nil)), nil)
	addr := serve(t, s)
	connect := func(source string, epoch uint64) *feeder {
		f := dial(t, addr)
		f.request(&ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Hello{Hello: &ingestv1.Hello{Source: source, Epoch: epoch, Instance: "host"}}})
		f.welcome()
		return f
	}
	state := func(source string, epoch uint64, client int) *feeder {
		f := connect(source, epoch)
		f.batch(&ingestv1.Batch{Sequence: 1, Content: &ingestv1.Batch_ResyncBegin{ResyncBegin: &ingestv1.ResyncBegin{}}})
		f.changes(2, upsert(lease(client)))
		f.batch(resyncEnd(3))
		f.acked(3)
		return f
	}
	push := connect("push", 1)
	push.changes(1, upsert(lease(1)))
	push.acked(1)
	for _, f := range []*feeder{push, state("once", ingestv1.CommandEpoch(1), 2), state("kea", ingestv1.AgentEpoch(1), 3)} {
		f.hangUp()
	}
	waittest.Until(t, "all have gone", func() bool { return !s.local.has("push") && !s.local.has("once") && !s.local.has("kea") })

	now := time.Unix(1000, 0)
	look := func(s *Service, after time.Duration) (troubles []string) {
		now = now.Add(after)
		s.reports.now = func() time.Time { return now }
		s.reports.miss(s.abandoned())
		for _, r := range s.Reports() {
			troubles = append(troubles, r.Source+" "+r.Report.GetInstance()+": "+r.Report.GetTrouble())
		}
		return troubles
	}
	successor := New(n, n.state, nil, slog.New(slog.DiscardHandler), nil)
	for _, s := range []*Service{s, successor} {
		if got := look(s, 0); len(got) != 0 {
			t.Errorf("trouble at once: %q", got)
		}
		look(s, agentGrace)
		got := look(s, time.Hour)
		if len(got) != 1 || !strings.HasPrefix(got[0], "kea host: no agent has fed this source since 1970-01-01T") || s.reports.troubled(NoAgent) != 1 {
			t.Errorf("trouble %q, want that of kea alone", got)
		}
	}
	connect("kea", 2)
	if got := look(s, 0); len(got) != 0 {
		t.Errorf("trouble %q although an agent is back", got)
	}
	if got := log.String(); strings.Count(got, "level=WARN") != 1 || strings.Count(got, "no longer needs attention") != 1 {
		t.Errorf("want one warning, and its end:\n%s", got)
	}
}

func retire(t *testing.T, n *lone, source string) { forget(t, n, source, store.Forget{Keep: true}) }

func forget(t *testing.T, n *lone, source string, what store.Forget) {
	t.Helper()
	entry, err := fsm.AppendForget(nil, source, what)
	errtest.Must(t, err)
	pending, err := n.Propose(t.Context(), entry)
	errtest.Must(t, err)
	within(t, "the operator's request is applied", pending.Done())
}

func TestACommandsListWipesNoSourceOfAnAgent(t *testing.T) {
	t.Parallel()
	n := newLone(t)
	waittest.Until(t, "the cluster knows agents", func() bool { return n.state.Level() == fsm.MaxLevel })
	s := New(n, n.state, nil, nil, nil)
	addr := serve(t, s)
	runs := uint64(0)
	list := func(begin *ingestv1.ResyncBegin) *feeder {
		runs++
		f := call(t, addr, "kea", ingestv1.CommandEpoch(runs<<16))
		f.welcome()
		f.batch(&ingestv1.Batch{Sequence: 1, Content: &ingestv1.Batch_ResyncBegin{ResyncBegin: begin}})
		// Send may fail, because the node may have ended the session already.
		_ = f.Send(&ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Batch{Batch: resyncEnd(2)}})
		return f
	}
	refused := func(when string) {
		t.Helper()
		t.Log(when)
		for _, begin := range []*ingestv1.ResyncBegin{{All: true}, {All: true, Copy: true}} {
			before, _ := n.proposals()
			requireRefusal(t, list(begin).failed(), ingestv1.RefusalHasAgent, "leasehold sources retire kea")
			if after, _ := n.proposals(); after != before {
				t.Errorf("%d log entries", after-before)
			}
		}
	}

	agent := dial(t, addr)
	agent.request(&ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Hello{Hello: &ingestv1.Hello{Source: "kea", Epoch: ingestv1.AgentEpoch(1), Instance: "host"}}})
	agent.welcome()
	refused("the agent has only connected")
	agent.batch(&ingestv1.Batch{Sequence: 1, Content: &ingestv1.Batch_ResyncBegin{ResyncBegin: &ingestv1.ResyncBegin{}}})
	agent.changes(2, leases(0, 3)...)
	agent.batch(resyncEnd(3))
	agent.acked(3)
	agent.hangUp()
	waittest.Until(t, "the agent has gone", func() bool { return !s.local.has("kea") })
	refused("the agent is away")
	forget(t, n, "kea", store.Forget{Maintenance: true, Agent: "host"})
	refused("its server is in maintenance")

	retire(t, n, "kea")
	for range 2 { // twice, to check that the first command is not mistaken for an agent
		if list(&ingestv1.ResyncBegin{All: true}).acked(2); n.bindings() != 0 {
			t.Errorf("%d bindings after an empty list for a retired source", n.bindings())
		}
	}
}

func TestNewLeaderKnowsOfAgentsThatWereGone(t *testing.T) {
	for name, tc := range map[string]struct {
		before, since time.Duration // the age of the newest proof: "before" while the node is a follower, and "since" after it has become the leader
		isListed      bool
	}{
		"it went with the leader":     {0, 8 * time.Second, false},
		"it went before the leader":   {5 * time.Second, 8 * time.Second, true},
		"all nodes were down as well": {0, time.Hour, true},
	} {
		r := newReports(slog.New(slog.DiscardHandler), nil)
		r.noteSilence(map[string]time.Duration{"kea": tc.before}, false)
		r.noteSilence(map[string]time.Duration{"kea": tc.since}, true)
		r.miss(map[string][]string{"kea": {"host"}})
		if all := r.list(); (len(all) == 1 && time.Since(all[0].Received) >= tc.since) != tc.isListed {
			t.Errorf("%s: %v", name, all)
		}
	}
}
