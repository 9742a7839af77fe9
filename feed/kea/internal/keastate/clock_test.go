package keastate

import (
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

func TestSkewByPushes(t *testing.T) {
	var c SkewEstimate
	at := time.Unix(1795424694, 0)
	if _, ok := c.skew(); ok {
		t.Error("measured before anything came")
	}
	for i, tc := range []struct {
		after time.Duration // since the last
		cltt  int64         // relative to the time of arrival
		want  float64       // seconds
	}{
		{0, -40, -39.5}, // what is kept back ends no lease early: believed at once
		{time.Second, -20, -19.5},
		{time.Second, 100, -19.5},
		{time.Second, 101, 101.5}, // two agree
		{time.Second, 40, 101.5},  // it was kept back for a minute
		{2 * time.Minute, 40, 101.5},
		{2 * time.Minute, 41, 41.5}, // nothing better for a whole span
		{time.Second, 1 << 40, 41.5},
		{time.Second, 120, 41.5},
		{time.Second, 200, 41.5}, // these two do not agree
		{time.Second, 199, 199.5},
		{2 * time.Minute, 0, 199.5},
	} {
		at = at.Add(tc.after)
		c.Note(at.Unix()+tc.cltt, at)
		if got, ok := c.skew(); (ok || i > 0) && (!ok || got.Seconds() != tc.want) {
			t.Errorf("%d: %v, want %v s", i, got, tc.want)
		}
	}
}

// Kea's clock may have jumped again since the agent has read it.
func TestDeletionsAreDoubtedAfterASmallStepOfARemoteKea(t *testing.T) {
	now := time.Unix(1795424694, 0)
	c := Clock{now: func() time.Time { return now }}
	c.NoteLifetime(&record.Row{Valid: 3600})
	for _, skew := range []int64{-20, 0} {
		c.Pushed.Note(now.Unix()+skew, now)
		c.CheckKeaStep()
	}
	for since, want := range map[int64]bool{-30: true, 30: false} {
		if got := c.MayHaveDeleted(&record.Row{Expire: now.Unix() + since}, now); got != want {
			t.Errorf("the deletion of a lease from %d s after the step is doubted: %v, want %v", since, got, want)
		}
	}
}
