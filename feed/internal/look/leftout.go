package look

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// maxLeftOut is the maximum number of leases that a LeftOut stores individually. Beyond this limit it stores the zero prefix, which stands for any
// address.
const maxLeftOut = 1 << 16

// LeftOut remembers the leases that a server has and the cluster lacks, because they could not be read or were refused. The zero value is
// ready, and is safe for concurrent use.
type LeftOut struct {
	any   atomic.Bool // whether the map until has entries; it lets Remove skip the lock when the map is empty
	mu    sync.Mutex
	until map[netip.Prefix]time.Time
}

// Add records a lease that ends at the time until; the zero time means unknown or never. The zero prefix stands for a lease whose address
// is unknown: it may be any address.
func (l *LeftOut) Add(p netip.Prefix, until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.until == nil {
		l.until = map[netip.Prefix]time.Time{}
	}
	if p = p.Masked(); len(l.until) >= maxLeftOut {
		p = netip.Prefix{}
	}
	if before, had := l.until[p]; !had || !before.IsZero() && (until.IsZero() || until.After(before)) {
		l.until[p] = until
	}
	l.any.Store(true)
}

// Any reports whether a lease may be left out.
func (l *LeftOut) Any() bool { return l.any.Load() }

// Remove forgets a lease, because a newer record of its address was sent.
func (l *LeftOut) Remove(p netip.Prefix) {
	if !l.any.Load() || !p.IsValid() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.until, p.Masked())
	l.any.Store(len(l.until) > 0)
}

// Clear forgets all leases, before all records of the server are read again.
func (l *LeftOut) Clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until = nil
	l.any.Store(false)
}

// Prefixes returns the leases that have not ended by now, sorted.
func (l *LeftOut) Prefixes(now time.Time) []netip.Prefix {
	if !l.any.Load() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.until, func(_ netip.Prefix, until time.Time) bool { return !until.IsZero() && !until.After(now) })
	l.any.Store(len(l.until) > 0)
	return slices.SortedFunc(maps.Keys(l.until), netip.Prefix.Compare)
}
