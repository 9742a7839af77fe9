package pages

import (
	"sync"
	"sync/atomic"
)

// pushWatch notices that Kea's pushes do not arrive: Kea has given leases since the last one.
type pushWatch struct {
	pushes *atomic.Uint64 // the number of pushes so far; nil: none are expected

	mu      sync.Mutex
	known   bool
	pushed  uint64 // the number of pushes when granted was read
	granted int64
	more    bool // Kea has granted more since
}

// count is how many pushes have come. It is read before Kea is asked how many leases it has granted, because Kea counts before it pushes.
func (w *pushWatch) count() uint64 {
	if w.pushes == nil {
		return 0
	}
	return w.pushes.Load()
}

// note records a number of pushes, and the number of leases that Kea had granted just after that.
func (w *pushWatch) note(pushed uint64, granted int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.known || pushed != w.pushed || granted < w.granted {
		w.known, w.pushed, w.granted = true, pushed, granted
	}
	w.more = granted > w.granted
}

// silent reports whether Kea has given leases since the last push.
func (w *pushWatch) silent() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.pushes != nil && w.more && w.pushes.Load() == w.pushed
}
