package control

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
)

// TestReloadWhileAgesAreNegative: the new load seems to be earlier than the one before, and still counts.
func TestReloadWhileAgesAreNegative(t *testing.T) {
	var c reloadCounter
	for i, step := range []struct {
		ago  int64
		want uint64
	}{{100, 1}, {-3490, 2}, {-3480, 2}, {-3470, 2}, {3, 3}, {13, 3}} {
		now := time.Unix(int64(1_000_000+10*i), 0)
		if got := c.note(7, now, now, step.ago); got != step.want {
			t.Errorf("age %d: %d reloads, want %d", step.ago, got, step.want)
		}
	}
}

// TestLoadIsNeverInTheFuture: a list would end the leases that were pushed before that time and that it lacks.
func TestLoadIsNeverInTheFuture(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Memory
		first := time.Now()
		ahead := TimeRangeOf(first, first, -3600)
		for range 2 {
			var b input.Begin
			m.Begin(&b, Health{Process: true, Started: ahead, Reloaded: ahead}, func() uint64 { return 7 })
			if b.Loaded.After(first.Add(time.Second)) {
				t.Errorf("loaded %v after the first resync", b.Loaded.Sub(first))
			}
			<-time.After(time.Minute) // on the fake clock
		}
	})
}
