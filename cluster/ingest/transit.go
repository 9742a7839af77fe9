package ingest

import "time"

// trustClockFor is how long a feeder's clock is used after it was last compared with this node's. The two may run at different speeds.
const trustClockFor = time.Minute

// transit works out when a feeder has sent a request. A frozen node or a bad line holds batches up for many seconds. If their ages lacked that
// time, an old lease would look newer than its successor, which the partner's agent has reported.
//
// The result is too early only if the feeder's clock has stood still, until the second look after that. The DHCP server on that machine dates
// these leases just as early. Only the receiving goroutine uses a transit.
type transit struct {
	hello    time.Time     // when the feeder's time was 0, by this node's clock
	compared time.Duration // the feeder's time of its last answer to a look
}

// dateRequest returns when a request was sent. sent is the feeder's time since its Hello, or 0 if it does not tell that.
func (t *transit) dateRequest(sent time.Duration, received time.Time) time.Time {
	if sent <= 0 {
		return received
	}
	if latest := received.Add(-sent); latest.Before(t.hello) {
		t.hello = latest
	}
	if sent < t.compared || sent-t.compared > trustClockFor {
		return received
	}
	return t.hello.Add(sent)
}

// noteAnswer corrects for a feeder's clock that is slow, or has stood still: no answer is sent before it is asked for.
func (t *transit) noteAnswer(sent time.Duration, asked time.Time) {
	if earliest := asked.Add(-sent); earliest.After(t.hello) {
		t.hello = earliest
	}
	t.compared = sent
}
