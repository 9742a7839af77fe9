package upstream

import (
	"sync"
	"time"
)

// epoch2000 is 2000-01-01T00:00:00Z, from which base times count (RFC 7653 6.3.1), in seconds since 1970.
const epoch2000 = 946684800

// clockSpan is the length of one period of clock measurement. The estimate uses the base times of the current and the previous period.
const clockSpan = 10 * time.Minute

// baseLag is the mean error of a base time, in milliseconds: a base time is rounded down to the second.
const baseLag = 500

// clockSlack is the allowed age of a base time at the moment when the server sends it, in milliseconds. A node of a cluster may lag a little.
const clockSlack = 10_000

// clockStep is the longest delay of a message that is considered normal, in milliseconds. If a base time differs from the estimate by more, a clock was
// set.
const clockStep = 60_000

// clock estimates the server's clock from its base times. Each base time is a little old when it arrives, so the largest offset is the best
// estimate. Old samples are dropped, because clocks drift.
type clock struct {
	mu               sync.Mutex
	measured         bool
	offset           int64 // the server's clock minus this machine's, in milliseconds: the largest value in the current clockSpan
	former           int64 // the value of offset in the previous clockSpan
	until            time.Time
	checkedOffset    int64 // the offset at the last call of stepped
	hasCheckedOffset bool
}

// offsetOf returns the server's clock minus this machine's, in milliseconds. base is a base time from the server. The argument at is the local time when
// the server is assumed to have sent it.
func offsetOf(base uint32, at time.Time) int64 {
	return (epoch2000+int64(base))*1000 + baseLag - at.UnixMilli()
}

// sampleAnswer updates the estimate with the base time of an answer. asked is when the query was sent. The server read its clock after that time, which
// gives an upper bound for the offset. If the old estimate exceeds this bound, one of the clocks was set, and the old estimate is discarded.
func (c *clock) sampleAnswer(base uint32, asked, now time.Time) {
	c.mu.Lock()
	c.measured = c.measured && max(c.offset, c.former) <= offsetOf(base, asked)+clockSlack
	c.mu.Unlock()
	c.sample(base, now, 0)
}

// sample updates the estimate with the base time of a message that is read at the time now. waited is how long the message may have waited to be read. The
// result prompt is true if the message was not delayed by more than clockStep.
func (c *clock) sample(base uint32, now time.Time, waited time.Duration) (prompt bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	offset := offsetOf(base, now)
	behind := max(c.offset, c.former) - offset
	c.measured = c.measured && behind <= clockStep+waited.Milliseconds()
	switch {
	case !c.measured:
		c.measured, c.offset, c.former, c.until = true, offset, offset, now.Add(clockSpan)
	case now.After(c.until):
		c.former, c.offset, c.until = c.offset, offset, now.Add(clockSpan)
	default:
		c.offset = max(c.offset, offset)
	}
	return behind <= clockStep
}

// skew returns the upstream server's clock minus this machine's.
func (c *clock) skew() (d time.Duration, measured bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Duration(max(c.offset, c.former)) * time.Millisecond, c.measured
}

// stepped reports whether the upstream server's clock has jumped forward since the last call, relative to this machine's clock. A switch to another server
// whose clock is ahead also counts as a jump.
func (c *clock) stepped() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	offset, before, known := max(c.offset, c.former), c.checkedOffset, c.hasCheckedOffset
	c.checkedOffset, c.hasCheckedOffset = offset, c.measured
	return known && c.measured && offset-before > clockStep
}
