package node

import (
	"context"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	heapHeadroom       = 32 << 20 // how many octets the heap may grow between two garbage collections
	minHeadroomPercent = 7        // a large heap may grow by at least this percentage. Its size includes returned parts of the store's slabs
	tuneGCInterval     = 2 * time.Second
)

// tuneGC adjusts the GC percentage until ctx ends, so that garbage stays small compared with the state. Go's default lets the heap double,
// which would double the memory of a node. Frequent collections cost little, because the store's pages hold hardly any pointers. tuneGC does
// nothing if GOGC is set.
func tuneGC(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	tick := time.NewTicker(tuneGCInterval)
	defer tick.Stop()
	for {
		debug.SetGCPercent(HeadroomPercent(LiveHeap()))
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// HeadroomPercent returns by how many percent a heap of live octets may grow before the next garbage collection.
func HeadroomPercent(live uint64) int {
	return int(math.Max(minHeadroomPercent, math.Min(100, float64(heapHeadroom)*100/float64(max(live, 1)))))
}

// LiveHeap returns the size of the heap after the last garbage collection, in octets.
func LiveHeap() uint64 {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(s)
	if s[0].Value.Kind() != metrics.KindUint64 {
		return 0
	}
	return s[0].Value.Uint64()
}
