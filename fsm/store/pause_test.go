package store_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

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
						s.BeginStatement(storetest.Context(s).Index, storetest.Context(s).Clock, "kea", store.Statement{Epoch: 1, Agent: "a"})
						s.EndStatement(storetest.Context(s).Index, storetest.Context(s).Clock, "kea", 1, store.StatementEnd{})
					} else {
						storetest.Context(s).Links.ReviewAgain()
					}
					for more := true; more; ticks++ {
						begin := time.Now()
						_, more = s.Maintain(storetest.Context(s).Index, storetest.Context(s).Clock, limit)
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
