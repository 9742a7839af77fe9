package leasequery

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/partial"
)

// clockEvery is the maximum number of clients that an answer handles before it reads the cluster's time again.
const clockEvery = 16

// clock caches the cluster's time for an answer, which needs the time to calculate remaining lifetimes. Reading the time for each client would be
// slow. Reading it only once would give outdated lifetimes to a slow requestor. So the clock reads the time at intervals.
type clock struct {
	now       binding.Time
	state     State        // nil if the clock is fixed
	alone     partial.View // set if the node is cut off; the time is then estimated from this view
	ticksLeft int          // calls of tick that remain until the time is read again
	buffered  int          // the last known length of the caller's buffer
}

func startClock(state State, alone partial.View) clock {
	return clock{now: partial.Now(state, alone), state: state, alone: alone}
}

// newFixedClock returns a clock that always shows the same time.
func newFixedClock(at binding.Time) clock { return clock{now: at} }

// tick returns the time to use for the next client. It reads the cluster's time once in every clockEvery calls.
func (c *clock) tick() binding.Time {
	if c.ticksLeft--; c.ticksLeft < 0 {
		c.read()
	}
	return c.now
}

func (c *clock) read() {
	c.ticksLeft = clockEvery - 1
	if c.state != nil {
		c.now = partial.Now(c.state, c.alone)
	}
}

// readAgain makes the next tick read the cluster's time.
func (c *clock) readAgain() { c.ticksLeft = 0 }

// noteBuffer records the length of the caller's buffer. If the buffer has become shorter, the caller has sent messages. Sending may take a long
// time, so the next tick then reads the cluster's time again.
func (c *clock) noteBuffer(buffer []byte) {
	if len(buffer) < c.buffered {
		c.readAgain()
	}
	c.buffered = len(buffer)
}
