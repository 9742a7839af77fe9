package feed

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func TestOnlyAJumpOfClusterTimeStartsAResync(t *testing.T) {
	const agentEpoch, start, s = 0xfffe, 1_000_000 * time.Second, time.Second
	type look struct{ after, clusterTime time.Duration }
	for name, tc := range map[string]struct {
		looks          []look
		noResync, want bool
	}{
		"outage":                           {looks: []look{{s, start}, {time.Hour, start + time.Hour}}},
		"step of a new leader":             {looks: []look{{s, start}, {s, start + 11*s}}},
		"look that was held up":            {looks: []look{{s, start}, {60 * s, start + s}, {s, start + 61*s}}},
		"older leader between":             {looks: []look{{s, start}, {s, 0}, {s, start + 2*s}}},
		"jump":                             {looks: []look{{s, start}, {time.Hour, start + time.Hour + 20*s}}, want: true},
		"jump after a search for the time": {looks: []look{{s, start}, {s, 0}, {s, start + time.Hour}}, want: true},
		"jump after standstill":            {looks: []look{{s, start}, {60 * s, start}, {s, start + s}, {s, start + 62*s}}, want: true},
		"source without a list":            {looks: []look{{s, start}, {s, start + time.Hour}}, noResync: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				open := &session{agent: &Agent{status: agentStatus{noResync: tc.noResync}}, epoch: agentEpoch, hello: time.Now()}
				for i, l := range tc.looks {
					<-time.After(l.after)
					err := open.checkClusterTime(&ingestv1.Look{ClusterTimeMs: uint64(l.clusterTime.Milliseconds())})
					if want := tc.want && i == len(tc.looks)-1; errors.Is(err, errTimeJumped) != want {
						t.Errorf("look %d: got %v, want a jump: %v", i+1, err, want)
					}
				}
			})
		})
	}
}
