package control

import (
	"sync"
	"time"
)

// driftDivisor allows Kea's clock to lose a thousandth against ours, twice as much as NTP corrects.
const driftDivisor = 1000

// reloadCounter counts how often Kea has read its configuration. Kea tells only how many whole seconds ago that was, and a slow answer
// makes it less exact. So two answers alone often cannot show a reload that came a few seconds after another. The counter uses all
// answers, and everybody who compares its numbers comes to the same result.
type reloadCounter struct {
	mu     sync.Mutex
	count  uint64
	pid    int64
	latest time.Time // the counted reload was not later than this
	noted  time.Time // when the last answer came
}

// note takes an answer of Kea that came at a time, and returns how many reloads were seen so far.
func (c *reloadCounter) note(pid int64, reloaded timeRange, received time.Time) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latest = c.latest.Add(max(0, received.Sub(c.noted)) / driftDivisor)
	switch {
	case pid != c.pid || reloaded.earliest.After(c.latest):
		c.count++
		c.latest = reloaded.latest
	case reloaded.latest.Before(c.latest):
		c.latest = reloaded.latest
	}
	c.pid, c.noted = pid, received
	return c.count
}
