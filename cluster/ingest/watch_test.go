package ingest

import (
	"testing"
	"time"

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
