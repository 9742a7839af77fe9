package clustertime

import (
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Clock keeps cluster time on one node. The time is the timestamp of the newest applied log entry, plus the monotonic time that has elapsed
// since the node applied that entry. A Clock never reads the wall clock.
type Clock struct {
	latest atomic.Pointer[reading]
}

// reading is a clock and the monotonic instant at which it was applied.
type reading struct {
	clock binding.Time
	at    time.Time
}

// NewClock returns a Clock that shows 0 until the first log entry is applied.
func NewClock() *Clock { return &Clock{} }

// Applied sets the clock to the timestamp of a log entry. The state machine calls it after applying the entry (fsm.Config.Applied). A
// timestamp that is not newer than the previous one is ignored: that entry did not advance cluster time.
func (c *Clock) Applied(_ uint64, clock binding.Time) {
	if last := c.latest.Load(); last == nil || clock > last.clock {
		c.latest.Store(&reading{clock: clock, at: time.Now()})
	}
}

// Now returns cluster time as this node knows it, or 0 before any log entry was applied.
func (c *Clock) Now() binding.Time {
	last := c.latest.Load()
	if last == nil {
		return 0
	}
	return last.clock.Add(time.Since(last.at))
}
