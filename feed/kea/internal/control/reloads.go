package control

import (
	"sync"
	"time"
)

// driftDivisor allows Kea's clock to be slower than ours by a thousandth. A clock that loses more can look like a reload, which costs a
// full statement.
const driftDivisor = 1000

// reloadCounter counts how often Kea has read its configuration. Kea tells only how many whole seconds ago that was, and a slow answer
// makes it less exact. So two answers alone often cannot show a reload that came a few seconds after another. The counter uses all
// answers, and everybody who compares its numbers comes to the same result.
type reloadCounter struct {
	mu     sync.Mutex
	count  uint64
	pid    int64
	latest time.Time // the lowest timeRange.latest of the answers about the counted reload
	noted  time.Time // when the last answer came
}

// note takes Kea's answer that it read its configuration so many seconds ago, and returns how many reloads were seen so far.
func (c *reloadCounter) note(pid int64, asked, received time.Time, seconds int64) uint64 {
	reloaded := TimeRangeOf(asked, received, seconds)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latest = c.latest.Add(max(0, received.Sub(c.noted)) / driftDivisor)
	switch {
	case pid != c.pid || reloaded.earliest.After(c.latest):
		c.count++
		c.latest = reloaded.latest
	case asked.Before(c.noted): // another goroutine asked at the same time: this answer may be from before the counted reload
	case reloaded.latest.Before(c.latest):
		c.latest = reloaded.latest
	}
	if c.pid = pid; received.After(c.noted) {
		c.noted = received
	}
	return c.count
}
