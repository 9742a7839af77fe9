package relays

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestCountRestsOnlyWhileNobodyWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for waiting, want := range []time.Duration{restFactor * stepTime, 0} {
			p := pacer{awaited: new(atomic.Int32), step: time.Now().Add(-stepTime)}
			p.awaited.Store(int32(waiting))
			began := time.Now()
			if p.GiveWay(); time.Since(began) != want {
				t.Errorf("%d commands wait: a rest of %v, want %v", waiting, time.Since(began), want)
			}
		}
	})
}
