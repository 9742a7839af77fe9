package leasequery

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/partial"
)

// clockEvery is the maximum number of clients between two reads of the cluster's time.
const clockEvery = 16

// clock has the time from which an answer counts lifetimes. A slow requestor must not get old lifetimes, but to read the cluster's time for each
// client would be slow.
type clock struct {
	now       binding.Time
	source    *partial.Source // nil if the clock is fixed
	alone     partial.View    // a node that is cut off estimates the time from this view
	ticksLeft int             // until the time is read again
	buffered  int             // the last known length of the caller's buffer
}

func startClock(source *partial.Source, alone partial.View) clock {
	return clock{now: source.Now(alone), source: source, alone: alone}
}

// newFixedClock returns a clock that always shows the same time.
func newFixedClock(at binding.Time) clock { return clock{now: at} }

// tick returns the time for the next client.
func (c *clock) tick() binding.Time {
	if c.ticksLeft--; c.ticksLeft < 0 {
		c.read()
	}
	return c.now
}

func (c *clock) read() {
	c.ticksLeft = clockEvery - 1
	if c.source != nil {
		c.now = c.source.Now(c.alone)
	}
}

// readAgain makes the next tick read the cluster's time.
func (c *clock) readAgain() { c.ticksLeft = 0 }

// noteBuffer calls readAgain if the caller's buffer has become shorter. The caller has then sent it, which may have taken long.
func (c *clock) noteBuffer(buffer []byte) {
	if len(buffer) < c.buffered {
		c.readAgain()
	}
	c.buffered = len(buffer)
}
