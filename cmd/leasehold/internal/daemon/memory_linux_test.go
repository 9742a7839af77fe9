package daemon

import (
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

func TestLimitCountsOnlyWhatIsResident(t *testing.T) {
	const limit, size = 1 << 30, 128 << 20
	t.Setenv("GOMEMLIMIT", "1GiB") // with this variable set, SaveMemory does not read the limit of this machine's cgroup
	t.Setenv("GOGC", "off")
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // turn collections off: the limit must be corrected without them
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	debug.FreeOSMemory() // release the memory that other tests have used
	var logged strings.Builder
	defer SaveMemory(slog.New(slog.NewTextHandler(&logged, nil)), headroom)()

	slabs := make([]byte, size)
	errtest.Must(t, unix.Madvise(slabs, unix.MADV_DONTNEED))
	waittest.Until(t, "returned pages do not count", func() bool { return debug.SetMemoryLimit(-1) > limit+size/2 })
	for i := 0; i < size; i += os.Getpagesize() {
		slabs[i] = 1
	}
	waittest.Until(t, "they count when they are used again", func() bool { return debug.SetMemoryLimit(-1) < limit+size/2 })
	runtime.GC()
	if needed := neededMemory(); needed < size*3/4 {
		t.Errorf("a live heap of %d octets needs %d", size, needed)
	}
	errtest.Must(t, unix.Madvise(slabs, unix.MADV_DONTNEED))
	if needed := neededMemory(); needed > size/2 {
		t.Errorf("%d octets are needed, although the heap was returned", needed)
	}
	runtime.KeepAlive(slabs)
	if got := logged.String(); strings.Count(got, "level=INFO") != 1 || !strings.Contains(got, "mib=1024") {
		t.Errorf("the log has %q, want the limit once", got)
	}
}
