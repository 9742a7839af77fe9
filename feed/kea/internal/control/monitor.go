package control

import (
	"context"
	"sync"
	"time"
)

// Monitor compares each status of Kea with the last one that it has seen. It is used by one goroutine. The Control counts reloads and changes of
// the HA state, so a Monitor also learns of those that only another caller has seen.
type Monitor struct {
	control *Control
	seen    bool
	Away    bool // Kea could not be asked at some time since this was last set to false
	Last    Health
}

// Synced is the result of Compare if only Kea's HA state has changed.
const Synced = "Kea may have got leases from its HA partner"

// NewMonitor returns a Monitor that has seen no status.
func NewMonitor(control *Control) *Monitor { return &Monitor{control: control} }

// Check asks Kea for its status, and passes it to Compare.
func (v *Monitor) Check(ctx context.Context) (change string, err error) {
	h, err := v.control.Health(ctx)
	if err != nil {
		v.Away = true
		return "", err
	}
	return v.Compare(h), nil
}

// Compare takes a new status of Kea, and returns why a resync is due, for the log; empty: nothing has changed, or it is the first status.
func (v *Monitor) Compare(h Health) (change string) {
	switch {
	case !v.seen:
	case h.restartedSince(v.Last) && h.Pid == v.Last.Pid: // in a container, a new Kea has the same pid
		change = "Kea was restarted, or its clock was set"
	case h.restartedSince(v.Last):
		change = "Kea was restarted"
	case h.loadedSince(v.Last):
		change = "Kea reloaded its configuration"
	case h.Process && len(h.Pairs) < len(v.Last.Pairs): // a reload has stopped the HA hook, and failed before it started it again
		change = "Kea no longer reports its HA state"
	case h.syncs != v.Last.syncs: // Kea pushes none of these
		change = Synced
	}
	v.seen, v.Last = true, h
	return change
}

// Paired reports whether an HA partner may wait for this Kea, as of the last check.
func (v *Monitor) Paired() bool { return v.Last.Paired() }

// driftDivisor allows Kea's clock to be slower than ours by a thousandth. If Kea's clock is even slower, the drift can look like a reload, and causes a
// needless resync.
const driftDivisor = 1000

// reloadCounter counts how often Kea has read its configuration. Kea reports only how many whole seconds ago that was, and a slow answer
// makes it less exact. So two answers alone often cannot show a reload that came a few seconds after another. The counter uses all
// answers, and everybody who compares its numbers comes to the same result.
type reloadCounter struct {
	mu     sync.Mutex
	count  uint64
	pid    int64
	latest time.Time // the latest possible time of the last counted reload, according to all answers so far
	noted  time.Time // when the last answer came
	last   timeRange // of the last answer
}

// note records a status in which Kea says how many seconds ago it read its configuration. It returns the number of reloads seen so far.
func (c *reloadCounter) note(pid int64, asked, received time.Time, seconds int64) uint64 {
	reloaded := TimeRangeOf(asked, received, seconds)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latest = c.latest.Add(max(0, received.Sub(c.noted)) / driftDivisor)
	switch {
	case pid != c.pid || reloaded.earliest.After(c.latest) || c.last.ahead && reloaded.replaces(c.last):
		c.count++
		c.latest = reloaded.latest
	case asked.Before(c.noted): // another goroutine asked at the same time: this answer may be from before the counted reload
	case reloaded.latest.Before(c.latest):
		c.latest = reloaded.latest
	}
	if c.pid, c.last = pid, reloaded; received.After(c.noted) {
		c.noted = received
	}
	return c.count
}
