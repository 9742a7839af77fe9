package ingest

import (
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
)

func TestOnlyAnAgentThatSeesNewLeasesWatches(t *testing.T) {
	v := store.New().View()
	defer v.Release()
	for name, tc := range map[string]struct {
		record proof.Record
		isDown bool
		silent time.Duration
		want   proof.Watch
	}{
		"it polls":                               {record: proof.Record{Polls: true}, want: proof.Watching},
		"its polls fail":                         {record: proof.Record{Polls: true}, isDown: true},
		"it reads a stopped server's file":       {isDown: true, want: proof.Watching},
		"the same, and the server has a partner": {record: proof.Record{Partner: proof.Apart}, isDown: true},
		"its server's partner is down":           {record: proof.Record{Partner: proof.Apart}, want: proof.Watching},
		"it is frozen":                           {silent: time.Minute},
	} {
		at := time.Now().Add(-tc.silent)
		l := &localSession{looks: looks{takes: true, answeredAt: at, provedAt: at}}
		l.serverIsDown.Store(tc.isDown)
		if l.describeWatch(v, &tc.record); tc.record.Watch != tc.want {
			t.Errorf("%s: %d, want %d", name, tc.record.Watch, tc.want)
		}
	}
}

func TestOnlyOneSessionContinuesAWatch(t *testing.T) {
	starters, now := watchStarters{}, time.Now()
	for _, step := range []struct {
		what        string
		after       time.Duration
		agent       string
		epoch       uint64
		since       binding.Time
		hasSent     bool
		watch, want proof.Watch
	}{
		{"the agent restarts", 0, "a", 1, 1, false, proof.Starting, proof.Starting},
		{"it still reads", time.Second, "a", 1, 1, false, proof.Starting, proof.Starting},
		{"it reconnects", time.Second, "a", 1, 2, false, proof.Starting, proof.NoWatch},
		{"its resync goes on", time.Second, "a", 1, 2, true, proof.Starting, proof.Starting},
		{"it crashes, and sends its leases again", time.Second, "a", 2, 3, true, proof.Starting, proof.NoWatch},
		{"its partner restarts", 0, "b", 3, 4, false, proof.Starting, proof.Starting},
		{"that one watches", time.Second, "b", 3, 4, true, proof.Watching, proof.Watching},
		{"the first agent still sends its leases", 0, "a", 2, 3, true, proof.Starting, proof.NoWatch},
		{"it has sent them all", time.Second, "a", 2, 3, true, proof.Watching, proof.Watching},
		{"it restarts", time.Minute, "a", 4, 5, false, proof.Starting, proof.Starting},
		{"it hangs", openLong, "a", 4, 5, false, proof.Starting, proof.NoWatch},
		{"it restarts on another day", 24 * time.Hour, "a", 5, 6, false, proof.Starting, proof.Starting},
	} {
		l := &localSession{since: step.since}
		l.session.Epoch, now = step.epoch, now.Add(step.after)
		l.progress.stated.Store(step.hasSent)
		starters.dropOld(now)
		if got := starters.limit(l, step.agent, step.watch, now); got != step.want {
			t.Errorf("%s: %d, want %d", step.what, got, step.want)
		}
	}
}
