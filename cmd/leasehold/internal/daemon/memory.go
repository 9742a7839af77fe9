package daemon

import (
	"context"
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// minHeadroomPercent is by how much a large heap may grow in any case. Its size includes returned parts of the store's slabs.
const minHeadroomPercent = 7

// SaveMemory keeps the garbage of the process small, and within the memory limit of its container or unit, until stop is called.
// The heap may grow by headroom octets between two garbage collections. GOGC and GOMEMLIMIT take precedence.
func SaveMemory(log *slog.Logger, headroom uint64) (stop func()) {
	if _, err := memlimit.Set(); err != nil {
		log.Debug("cannot read the memory limit of the process", "error", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var tuning sync.WaitGroup
	if os.Getenv("GOGC") == "" {
		tuning.Go(func() { tuneGC(ctx, headroom) })
	}
	return func() {
		cancel()
		tuning.Wait()
	}
}

// tuneGC adjusts the GC percentage after each collection, until ctx ends. Go's default lets the heap double. Frequent collections cost little,
// because the store's pages and the agents' maps hold hardly any pointers.
func tuneGC(ctx context.Context, headroom uint64) {
	collected := make(chan struct{}, 1)
	for last := 0; ; {
		if percent := headroomPercent(liveHeap(), headroom); percent != last {
			debug.SetGCPercent(percent)
			last = percent
		}
		runtime.AddCleanup(new(*byte), func(c chan struct{}) { c <- struct{}{} }, collected)
		select {
		case <-collected:
		case <-ctx.Done():
			return
		}
	}
}

// headroomPercent returns by how many percent a heap of live octets may grow before the next garbage collection.
func headroomPercent(live, headroom uint64) int {
	return int(max(minHeadroomPercent, min(100, headroom*100/max(live, 1))))
}

// liveHeap returns the size of the heap after the last garbage collection, in octets.
func liveHeap() uint64 {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}
