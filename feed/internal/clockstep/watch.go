// Package clockstep notices that this machine's clock was set.
package clockstep

import (
	"time"

	"github.com/leasehold/leasehold/internal/host"
)

// tolerance is the largest step that a Watch ignores.
const tolerance = 5 * time.Second

// Watch compares the wall clock with the monotonic clock, from its first check on. One goroutine at a time uses it.
type Watch struct {
	Host *host.Host // nil: this machine
	// Lead returns how far the wall clock has got ahead of the monotonic clock. If it is nil, the first check sets it.
	Lead func() time.Duration

	last time.Duration
}

// CheckStep reports whether the clock was set since the last call. Call it often: a clock may be set forward and back again.
func (w *Watch) CheckStep() bool {
	if w.Lead == nil {
		began, wall := time.Now(), w.Host.Now().Round(0)
		w.Lead = func() time.Duration {
			now := time.Now()
			return now.Add(w.Host.Offset()).Round(0).Sub(wall) - now.Sub(began) // Round(0) leaves only the wall clock's time
		}
	}
	before := w.last
	w.last = w.Lead()
	return (w.last - before).Abs() > tolerance
}
