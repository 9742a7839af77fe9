package kea

import (
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// clock estimates Kea's clock from its pushes. The last transaction of a pushed lease has just happened, so the newest of many gives Kea's time,
// to the second. A push that Kea has delayed makes its clock look slow, so an earlier time is accepted only after a whole clockSpan without a
// later one. A time ahead of all others is accepted only when a second push confirms it: otherwise one bad record would make other leases look
// expired.
type clock struct {
	mu            sync.Mutex
	began         time.Time // start of the current span
	now, before   time.Duration
	some, earlier bool          // whether now, and before, are known
	ahead         time.Duration // the skew of a push that no second push has confirmed
	alone         bool          // whether there is such a push
}

const (
	clockSpan  = time.Minute
	clockAgree = 5 * time.Second // between pushes that tell the same time
)

// note takes the newest transaction time of a push of Kea that arrived just now.
func (c *clock) note(cltt int64, arrived time.Time) {
	// The time is between this second's begin and its end.
	d := time.Unix(cltt, 0).Add(time.Second / 2).Sub(arrived)
	c.mu.Lock()
	defer c.mu.Unlock()
	if d > max(c.most(), 0)+clockAgree {
		confirmed := c.alone && (d-c.ahead).Abs() <= clockAgree
		c.ahead, c.alone = d, !confirmed
		if !confirmed {
			return
		}
	}
	if c.some && arrived.Sub(c.began) >= clockSpan {
		c.before, c.earlier, c.some = c.now, true, false
	}
	if !c.some {
		c.began, c.now, c.some = arrived, d, true
	}
	c.now = max(c.now, d)
}

// most returns the accepted skew, or 0 while none is known.
func (c *clock) most() time.Duration {
	switch {
	case c.some && c.earlier:
		return max(c.now, c.before)
	case c.some:
		return c.now
	}
	return c.before
}

// skew is Kea's clock minus ours; false until something was pushed.
func (c *clock) skew() (time.Duration, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.most(), c.some || c.earlier
}

// clockSteps detects that a clock was set. Kea then deletes leases that only seem to have expired, and may write the same line for them as for
// released leases.
type clockSteps struct {
	mu    sync.Mutex
	lead  func() time.Duration // the wall clock minus the monotonic clock; nil before the first look
	ahead time.Duration        // lead, when look was called last
	last  int64                // when a clock was set last, in seconds since 1970 by the new time; 0: never
}

// look notes whether this machine's clock, which shows now, was set since the last call. It is called often: a clock may be set forward and
// back again.
func (c *clockSteps) look(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lead == nil {
		began := time.Now()
		c.lead = func() time.Duration {
			now := time.Now()
			return now.Round(0).Sub(began.Round(0)) - now.Sub(began) // Round(0) leaves only the wall clock's time
		}
	}
	before := c.ahead
	if c.ahead = c.lead(); (c.ahead - before).Abs() > sameTime {
		c.last = now.Unix()
	}
}

// note notes that Kea's clock was set, and shows now.
func (c *clockSteps) note(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = now.Unix()
}

// doubtful reports whether Kea may have deleted the lease in this row only because a clock was set after the client's last transaction.
func (c *clockSteps) doubtful(r *record.Row) bool {
	if r.Valid > 0 || r.State != record.StateDefault && r.State != record.StateReclaimed {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last > 0 && r.Transaction() <= c.last
}

// checkClock notifies the sink if Kea's clock, which may be on another machine, was set since the last call.
func (p *pump) checkClock() {
	ahead, known := p.skew()
	if !known {
		return
	}
	if p.ahead != nil && (ahead-*p.ahead).Abs() > sameTime {
		feed.ClockSetForward(p.sink)
		p.steps.note(p.config.now().Add(ahead))
	}
	p.ahead = &ahead
}

// newestOf is the last transaction of all leases in force, in seconds since 1970; 0: there is none.
func newestOf(rows []record.Row) (at int64) {
	for i := range rows {
		if rows[i].Leased() {
			at = max(at, rows[i].Transaction())
		}
	}
	return at
}

// ServerTotals has the counters of a Server, since it was created.
type ServerTotals struct {
	Requests uint64 // HTTP requests to the listener for Kea's lease updates, including unreadable ones
	Unread   uint64 // requests that could not be read
	Turned   uint64 // connections that were closed because there were too many
	Pushed   uint64 // leases and ends of leases that Kea's HA hook has sent
	Refused  uint64 // leases that could not be used, from any input
	Degraded uint64 // leases that were sent without their relay data or name, because these were invalid
	Late     uint64 // requests answered with an error because the cluster did not acknowledge in time
	LeftOut  uint64 // reports about a lease that were skipped because a newer one was known
	Asked    uint64 // leases that were looked up in Kea because it was unclear which report was the newest
	Resyncs  uint64 // completed resyncs
	Gaps     uint64 // times that changes may have been missed
}

// serverCounter keeps ServerTotals for several goroutines.
type serverCounter struct {
	mu     sync.Mutex
	totals ServerTotals
}

func (l *serverCounter) add(f func(*ServerTotals)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(&l.totals)
}

func (l *serverCounter) read() ServerTotals {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.totals
}

// Totals returns the Server's counters. It is safe for concurrent use.
func (s *Server) Totals() ServerTotals { return s.counter.read() }
