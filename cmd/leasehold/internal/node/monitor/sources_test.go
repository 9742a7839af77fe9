package monitor

import (
	"testing"
	"time"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestAWholeResyncEndsTheReportOfAnUnreadRecord(t *testing.T) {
	for name, tc := range map[string]struct {
		resyncAge, changes uint64
		incomplete         string
		reported           bool
	}{
		"a resync since":      {1000, 0, "", false},
		"no resync since":     {90_000, 0, "", true},
		"a lease is left out": {1000, 0, "could not send leases", true},
		"a refused change":    {1000, 1, "", true},
	} {
		s := &adminv1.Source{CompleteMs: 1, Incomplete: tc.incomplete,
			Agents: []*adminv1.Agent{{Connected: true, RefusedRecords: 1, RefusedChanges: tc.changes, ResyncAgeMs: &tc.resyncAge}}}
		var a activity
		began := time.Unix(1e9, 0)
		a.update(s, began)
		if a.update(s, began.Add(time.Minute)); a.refusedAt.Equal(began) != tc.reported {
			t.Errorf("%s: refused at %v", name, a.refusedAt)
		}
	}
}
