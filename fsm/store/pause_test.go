package store

import (
	"fmt"
	"testing"
	"time"
)

// TestMaintainLooksAtALittleAtATime ends a full statement of many leases: however many there are, a call of Maintain looks at no more of
// them than its limit lets it, because readers and log entries wait for it.
func TestMaintainLooksAtALittleAtATime(t *testing.T) {
	const leases, limit = 20_000, 50
	s := newTold(t)
	list := make([][2]int, leases)
	for i := range list {
		list[i] = [2]int{i, 1}
	}
	s.BeginStatement(s.index, s.clock, "kea", Statement{Epoch: 1, Agent: "a"})
	s.say(1, list...)
	s.EndStatement(s.index, s.clock, "kea", 1, 0)
	calls := 1
	for _, more := s.Maintain(s.index, s.clock, limit); more; calls++ {
		_, more = s.Maintain(s.index, s.clock, limit)
	}
	if least := leases / (limit * sweepShare); calls < least {
		t.Errorf("%d calls looked at %d leases, want at least %d", calls, leases, least)
	}
}

// BenchmarkPauses measures for how long readers and log entries wait at most for a tick, while a full statement and then changed links
// have it look at everything.
func BenchmarkPauses(b *testing.B) {
	x := newBenchStore(b)
	s := x.store
	for _, limit := range []int{8192, 1024} {
		for _, what := range []string{"sweep", "review"} {
			b.Run(fmt.Sprint(what, "/limit=", limit), func(b *testing.B) {
				var longest, all time.Duration
				ticks := 0
				for b.Loop() {
					if what == "sweep" {
						s.BeginStatement(s.index, s.clock, "kea", Statement{Epoch: 1, Agent: "a"})
						s.EndStatement(s.index, s.clock, "kea", 1, 0)
					} else {
						s.links.ReviewAgain()
					}
					for more := true; more; ticks++ {
						begin := time.Now()
						_, more = s.Maintain(s.index, s.clock, limit)
						took := time.Since(begin)
						longest, all = max(longest, took), all+took
					}
				}
				b.ReportMetric(float64(longest.Microseconds())/1000, "longest-ms")
				b.ReportMetric(float64(all.Microseconds())/1000/float64(ticks), "ms/tick")
			})
		}
	}
}
