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
	heapHeadroom  = 64 << 20 // octets that may be allocated between two garbage collections, however small the heap is
	leastHeadroom = 7        // percent of the heap, however large it is; the heap includes returned parts of the store's slabs
	headroomEvery = 2 * time.Second
)

// boundHeadroom keeps the memory that waits for the garbage collector small beside the state. The store's pages hold hardly any
// pointers, so collecting often costs little; the default of doubling the heap would double the memory of a node. It runs until
// ctx ends, and does nothing where the GOGC variable says what is wanted.
func boundHeadroom(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	tick := time.NewTicker(headroomEvery)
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

// HeadroomPercent is how much a node's heap of so many octets may grow before it is collected.
func HeadroomPercent(live uint64) int {
	return int(math.Max(leastHeadroom, math.Min(100, float64(heapHeadroom)*100/float64(max(live, 1)))))
}

// LiveHeap is how many octets the newest collection of a node's garbage left.
func LiveHeap() uint64 {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(s)
	if s[0].Value.Kind() != metrics.KindUint64 {
		return 0
	}
	return s[0].Value.Uint64()
}
