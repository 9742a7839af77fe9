package feed

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// TestUndeliveredLeases: each epoch makes one resync. The last says Lost if a running lease is neither in the cluster nor at the server.
func TestUndeliveredLeases(t *testing.T) {
	const all = 3 // batches of a resync
	type epoch struct {
		Statement
		change                *ingestv1.Change
		acknowledged, applied uint64
	}
	lease := func(secondsAgo uint32) *ingestv1.Change {
		c := leaseOf(1)
		c.GetUpsert().AgeMs, c.GetUpsert().Stamp = 1000*int64(secondsAgo), 10_000-secondsAgo
		return c
	}
	end := func(secondsAgo int64) *ingestv1.Change {
		return &ingestv1.Change{Change: &ingestv1.Change_End{End: &ingestv1.End{Address: lease(0).GetUpsert().GetAddress(), AgeMs: 1000 * secondsAgo}}}
	}
	before, after := Statement{Memory: 1}, Statement{Memory: 2}
	dropped, lacks := epoch{before, lease(60), 0, 0}, epoch{after, leaseOf(2), 0, 0}
	for name, tc := range map[string]struct {
		epochs []epoch
		lost   bool
	}{
		"dropped":                 {[]epoch{dropped, lacks}, true},
		"delivered":               {[]epoch{{before, lease(60), all, all}, lacks}, false},
		"the cluster has lost it": {[]epoch{{before, lease(60), all, 1}, lacks}, true},
		"the cluster has kept it": {[]epoch{{before, lease(60), all, 2}, lacks}, false},
		"run out":                 {[]epoch{{before, lease(3600), 0, 0}, lacks}, false},
		"repeated":                {[]epoch{dropped, {after, lease(60), 0, 0}}, false},
		"an older version":        {[]epoch{dropped, {after, lease(90), 0, 0}}, true},
		"ended":                   {[]epoch{dropped, {after, end(30), 0, 0}}, false},
		"an older end":            {[]epoch{dropped, {after, end(90), 0, 0}}, true},
		"the same memory":         {[]epoch{dropped, {before, leaseOf(2), 0, 0}}, false},
		"a list of all":           {[]epoch{dropped, {Statement{All: true}, leaseOf(2), 0, 0}}, false},
		"the report is dropped":   {[]epoch{dropped, lacks, lacks}, true},
		"the report is delivered": {[]epoch{dropped, {after, leaseOf(2), all, all}, lacks}, false},
	} {
		var left loss.Record
		ended := new(ingestv1.ResyncEnd)
		for _, e := range tc.epochs {
			w := newWindow(1 << 20)
			s := &sink{config: DefaultConfig(), window: w, bodies: newBufferPool(1000), now: time.Now, onChanges: func(time.Time) {},
				subnets: new(subnets), family: new(sourceFamily), loss: &left}
			errtest.Must(t, s.BeginResync(t.Context(), e.Statement))
			errtest.Must(t, s.Change(t.Context(), e.change))
			errtest.Must(t, s.EndResync(t.Context()))
			errtest.Must(t, proto.Unmarshal(w.pending[all-1].body.ReadOnlyData(), ended))
			w.sent = all
			_, err := w.acknowledge(e.acknowledged)
			errtest.Must(t, err)
			if _, err := w.resume(e.applied, 0); (err == nil) != (e.applied == e.acknowledged) {
				t.Errorf("%s: resume: %v", name, err)
			}
			w.noteUndelivered(&left)
		}
		if ended.GetLost() != tc.lost {
			t.Errorf("%s: lost = %v", name, ended.GetLost())
		}
	}
}
