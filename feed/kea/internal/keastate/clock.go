package keastate

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/feed/internal/clockstep"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/internal/host"
)

// SameTime is by how much the agents of two servers may differ about the time of one transaction: the servers' clocks differ, and a small skew is
// not corrected (see Clock.Correction).
const SameTime = 5 * time.Second

// Clock knows how far Kea's clock is from this machine's, and when one of them was set. After such a step, Kea deletes leases that only seem to
// have expired, and may write the same line for them as for released leases.
type Clock struct {
	Pushed SkewEstimate    // from pushes
	Stored SkewEstimate    // from the Journal and from lists. Some of their leases are old, because an operator has added them
	Local  clockstep.Watch // guarded by mu

	control *control.Control
	now     func() time.Time
	host    *host.Host

	shortestLease atomic.Uint32 // in seconds; 0 until the first lease

	mu          sync.Mutex
	lastSkew    *time.Duration // the skew at the last CheckKeaStep; nil until a skew is known
	lastStep    int64          // when this machine's clock was last set, in seconds since 1970 as it showed afterwards; 0 if never
	lastKeaStep int64          // the same for the clock of a Kea on another machine
	highest     int64          // the latest time that this machine's clock has shown, in seconds since 1970
}

// Skew returns Kea's clock minus this machine's clock: as the command API reports it, or else as estimated from the pushes.
func (c *Clock) Skew() (skew time.Duration, known bool) {
	if c.control != nil {
		if skew, known = c.control.Skew(); known {
			return skew, true
		}
	}
	skew, known = c.Pushed.skew()
	if stored, ok := c.Stored.skew(); ok {
		skew = max(skew, min(stored, 0)) // if all pushes are late, the stored leases show that Kea's clock is not so far behind
	}
	return skew, known
}

// Correction returns what makes a result of time.Now into Kea's time. It ignores a skew that is so small that it may come from Kea's rounding.
func (c *Clock) Correction() time.Duration {
	if skew, known := c.Skew(); known && skew.Abs() > 2*time.Second {
		return c.host.Offset() + skew
	}
	return c.host.Offset()
}

// CheckLocalStep notes whether this machine's clock was set since the last call. Call it often: a clock may be set forward and back again.
func (c *Clock) CheckLocalStep(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	shown := now.Add(c.host.Offset()).Unix()
	c.highest = max(c.highest, shown)
	if c.Local.CheckStep() {
		c.lastStep = shown
	}
}

// CheckKeaStep reports whether Kea's clock, which may be on another machine, was set since the last call.
func (c *Clock) CheckKeaStep() (stepped bool) {
	skew, known := c.Skew()
	if !known {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if stepped = c.lastSkew != nil && (skew-*c.lastSkew).Abs() > SameTime; stepped {
		c.lastKeaStep = c.now().Add(c.host.Offset() + skew).Unix()
	}
	c.lastSkew = &skew
	return stepped
}

// NoteLifetime takes each row that Kea has stored. Only one goroutine may call it at a time.
func (c *Clock) NoteLifetime(r *record.Row) {
	if shortest := c.shortestLease.Load(); r.Valid > 0 && (shortest == 0 || r.Valid < shortest) {
		c.shortestLease.Store(r.Valid)
	}
}

// MayHaveDeleted reports whether Kea may have deleted the lease in r only because a clock was set after the client's last transaction.
// A deletion has no lifetime, so the shortest of all leases stands in for it.
func (c *Clock) MayHaveDeleted(r *record.Row, keaTime time.Time) bool {
	if r.Valid > 0 || r.State != record.StateDefault && r.State != record.StateReclaimed {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lastKeaStep > 0 && r.Transaction() <= c.lastKeaStep { // that clock is seldom read, so it may have shown any time
		return true
	}
	const unseen = 60 // how many seconds a clock may have run on after a check
	mayLookExpired := r.Transaction()+int64(c.shortestLease.Load()) <= max(c.highest, keaTime.Unix())+unseen
	return c.lastStep > 0 && r.Transaction() <= c.lastStep && mayLookExpired
}

// SkewEstimate estimates the skew from transactions that have just happened: the newest of many gives Kea's time, to the second. A delayed report
// makes Kea's clock look slow, so a lower skew is accepted only after a whole span without a higher one. A skew above all others is accepted only
// when a second report confirms it: otherwise one bad record would make other leases look expired.
type SkewEstimate struct {
	mu                      sync.Mutex
	spanBegan               time.Time
	current, previous       time.Duration // the highest skew in the current one-minute span, and in the previous span
	hasCurrent, hasPrevious bool
	outlier                 time.Duration // a skew that no second report has confirmed
	hasOutlier              bool
}

// Note takes the time of a transaction, in seconds since 1970, and when its report arrived.
func (e *SkewEstimate) Note(cltt int64, arrived time.Time) {
	const span, tolerance = time.Minute, 5 * time.Second
	skew := time.Unix(cltt, 0).Add(time.Second / 2).Sub(arrived) // the middle of that second
	e.mu.Lock()
	defer e.mu.Unlock()
	if skew > max(e.accepted(), 0)+tolerance {
		confirmed := e.hasOutlier && (skew-e.outlier).Abs() <= tolerance
		if e.outlier, e.hasOutlier = skew, !confirmed; !confirmed {
			return
		}
	}
	if e.hasCurrent && arrived.Sub(e.spanBegan) >= span {
		e.previous, e.hasPrevious, e.hasCurrent = e.current, true, false
	}
	if !e.hasCurrent {
		e.spanBegan, e.current, e.hasCurrent = arrived, skew, true
	}
	e.current = max(e.current, skew)
}

// accepted returns the accepted skew, or 0 while none is known.
func (e *SkewEstimate) accepted() time.Duration {
	if e.hasPrevious {
		return max(e.current, e.previous)
	}
	return e.current
}

func (e *SkewEstimate) skew() (skew time.Duration, known bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.accepted(), e.hasCurrent
}
