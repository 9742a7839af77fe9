package ingest

import (
	"testing"
	"time"
)

func TestWhenARequestWasSent(t *testing.T) {
	// All are seconds. sent is by the feeder's clock, the others are by the node's. asked is set for the answer to a look.
	type request struct{ asked, sent, received time.Duration }
	for name, tc := range map[string]struct {
		requests []request
		want     time.Duration // of the last
	}{
		"at once":                            {[]request{{0, 5, 5}}, 5},
		"the node was frozen":                {[]request{{0, 5, 25}}, 5},
		"an answer was held up, too":         {[]request{{4, 4, 25}, {0, 5, 25}}, 5},
		"the Hello has waited for a leader":  {[]request{{0, 8, 1}, {0, 12, 25}}, 5},
		"the feeder does not tell its time":  {[]request{{4, 0, 4}, {0, 0, 25}}, 25},
		"the feeder's clock has stood still": {[]request{{14, 4, 14}, {0, 5, 15}}, 15},
		"no look has checked that clock":     {[]request{{0, 3600, 3610}}, 3610},
		"a look has checked it":              {[]request{{3599, 3599, 3599}, {0, 3600, 3610}}, 3600},
	} {
		start := time.Now()
		x, got := transit{hello: start}, start
		for _, r := range tc.requests {
			got = x.dateRequest(r.sent*time.Second, start.Add(r.received*time.Second))
			if r.asked != 0 {
				x.noteAnswer(r.sent*time.Second, start.Add(r.asked*time.Second))
			}
		}
		if got.Sub(start) != tc.want*time.Second {
			t.Errorf("%s: after %v, want %v", name, got.Sub(start), tc.want*time.Second)
		}
	}
}
