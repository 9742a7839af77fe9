package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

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
	if limit := debug.SetMemoryLimit(-1); limit < math.MaxInt64 {
		log.Info("the garbage collector keeps memory below a limit", "mib", limit>>20)
		tuning.Go(func() { correctLimit(ctx, limit) })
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

// correctLimit keeps Go's memory limit above limit by what is not resident, until ctx ends. Go counts the returned parts of the store's
// slabs, and so would collect garbage all the time, far from the limit. It is not enough to do this after each collection: during a
// snapshot the store fills these parts again within a second, and Go does not notice.
func correctLimit(ctx context.Context, limit int64) {
	defer debug.SetMemoryLimit(limit)
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for last := int64(0); ; {
		if mib := notResident() >> 20; mib != last { // each change stops the world
			debug.SetMemoryLimit(limit + mib<<20)
			last = mib
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// notResident returns how many octets Go counts toward its limit although they take no memory; 0 if the system does not tell.
func notResident() int64 {
	var size, resident, ofFiles int64           // pages
	statm, _ := os.ReadFile("/proc/self/statm") // if it cannot be read, Sscan fails
	if _, err := fmt.Sscan(string(statm), &size, &resident, &ofFiles); err != nil {
		return 0
	}
	s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(s)
	return max(0, int64(s[0].Value.Uint64()-s[1].Value.Uint64())-(resident-ofFiles)*int64(os.Getpagesize()))
}
