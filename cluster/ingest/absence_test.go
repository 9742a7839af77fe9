package ingest

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm"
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
