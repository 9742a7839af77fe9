package control

import (
	"sync"
	"time"
)

// MaxSkewError is the largest uncertainty with which a skew counts as known.
const MaxSkewError = 3 * time.Second

// DateClock measures Kea's clock by the dates of its answers, which have whole seconds. Kea may have dated an answer at any time between the
// request and the arrival, which are far apart when Kea is busy. So each answer gives a range, and DateClock keeps the intersection.
type DateClock struct {
	mu        sync.Mutex
	low, high time.Duration // the lower and upper bound of Kea's clock minus ours
	some      bool
}

// Note takes the date of an HTTP answer of Kea.
func (c *DateClock) Note(date, asked, received time.Time) {
	low, high := date.Sub(received), date.Add(time.Second).Sub(asked)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.some && low <= c.high && high >= c.low {
		c.low, c.high = max(c.low, low), min(c.high, high)
		return
	}
	c.low, c.high, c.some = low, high, true // this is the first answer, or one of the clocks was set
}

// Skew returns Kea's clock minus this machine's; ok is false while it is not known.
func (c *DateClock) Skew() (skew time.Duration, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.some || c.high-c.low > MaxSkewError {
		return 0, false
	}
	return c.low + (c.high-c.low)/2, true
}
