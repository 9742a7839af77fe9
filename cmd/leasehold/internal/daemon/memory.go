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

// minHeadroomPercent is the lowest GC percentage: even a large heap may grow by this much between two collections. The percentage refers to the heap's
// size as Go counts it. That size includes the parts of the store's slabs that were returned to the operating system.
const minHeadroomPercent = 7

// SaveMemory tunes the garbage collector until stop is called. It lets the heap grow by about headroom octets between two collections. It also sets Go's
// memory limit from the limit of the container or systemd unit, and warns if that limit is too low. The environment variables GOGC and GOMEMLIMIT take precedence.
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
		tuning.Go(func() { warnNearLimit(ctx, log, limit, neededMemory) })
	}
	return func() {
		cancel()
		tuning.Wait()
	}
}

// tuneGC adjusts the GC percentage after each collection, until ctx ends. The heap then grows by about headroom octets between collections, whereas Go's
// default lets it double. Frequent collections cost little, because the store's pages and the agents' maps hold hardly any pointers.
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

// headroomPercent returns the GC percentage that lets the heap grow by headroom octets. The parameter live is the size of the live heap in octets. The
// result is between minHeadroomPercent and 100.
func headroomPercent(live, headroom uint64) int {
	return int(max(minHeadroomPercent, min(100, headroom*100/max(live, 1))))
}

// liveHeap returns the size of the heap after the last garbage collection, in octets.
func liveHeap() uint64 {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// correctLimit keeps Go's memory limit at the given limit plus the result of notResident, until ctx ends. The store returns parts of its slabs to the
// operating system, but Go still counts them. Without the correction, Go would collect garbage all the time, although the real memory use is far below the
// limit.
//
// The correction runs on a timer, not only after each collection. During a snapshot, the store fills the returned parts again within a second, and Go does
// not notice that.
func correctLimit(ctx context.Context, limit int64) {
	defer debug.SetMemoryLimit(limit)
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for last := int64(0); ; {
		if mib := notResident() >> 20; mib != last { // set the limit only if it has changed, because SetMemoryLimit stops the world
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

// When the process warns that its memory limit is too low.
const (
	nearLimitPercent = 90
	warningPause     = 10 * time.Minute
)

// warnNearLimit warns while the needed memory is near the limit or above it, until ctx ends. It looks often, because the kernel may kill the process soon
// afterwards.
func warnNearLimit(ctx context.Context, log *slog.Logger, limit int64, needed func() int64) {
	for {
		pause := 100 * time.Millisecond
		if n := needed(); n >= limit/100*nearLimitPercent {
			log.Warn("this process is near its memory limit, and may get slow or be killed: raise the limit of its container or unit, or GOMEMLIMIT if that is set, and restart it",
				"used_mib", n>>20, "limit_mib", limit>>20)
			pause = warningPause
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

// neededMemory returns how many octets of physical memory no garbage collection can free: the live heap, the stacks and Go's own tables.
func neededMemory() int64 {
	s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(s)
	besideHeap := s[0].Value.Uint64() - s[1].Value.Uint64() - s[2].Value.Uint64() - s[3].Value.Uint64()
	return int64(liveHeap()+besideHeap) - notResident()
}

// notResident returns how many octets Go counts toward its memory limit although they use no physical memory. It returns 0 if the operating system does
// not report the resident size.
func notResident() int64 {
	var size, resident, ofFiles int64           // measured in pages
	statm, _ := os.ReadFile("/proc/self/statm") // if the file cannot be read, Sscan fails below
	if _, err := fmt.Sscan(string(statm), &size, &resident, &ofFiles); err != nil {
		return 0
	}
	s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(s)
	return max(0, int64(s[0].Value.Uint64()-s[1].Value.Uint64())-(resident-ofFiles)*int64(os.Getpagesize()))
}
