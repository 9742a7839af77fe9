package renewals

import (
	"cmp"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// No server stores the time to renew (T1) with a lease, and it may be any part of the lifetime. So it is learned from the clients.

const (
	maxSamples  = 16   // from how many clients a group takes its habit
	minInterval = 5000 // in milliseconds; transactions that are closer to each other are one exchange
	minSlack    = 3000 // in milliseconds; servers write whole seconds
)

// habit is when clients renew.
type habit struct {
	Interval binding.Time `json:"interval"` // milliseconds from one renewal to the next; 0: not known
	Valid    seconds      `json:"valid"`    // the lifetime of the leases with that interval
}

// isClose reports whether two intervals differ by no more than clients vary their timers.
func isClose(a, b seconds) bool { return (max(a, b) - min(a, b)).ms() <= max(a, b).ms()/4+minSlack }

func isSameLifetime(a, b seconds) bool { return max(a, b)-min(a, b) <= b/16 }

// reboundAfter returns a time a little after the latest usual time to rebind, which is 7/8 of the lifetime (RFC 2131 4.4.5).
func reboundAfter(valid seconds) binding.Time { return valid.ms() * 29 / 32 }

// slack returns how long a renewal may take to come.
func slack(interval binding.Time) binding.Time { return interval/8 + minSlack }

// dueAfter returns how long after its last transaction a client should renew. Until it has repeated an interval of its own, the habit counts.
// A lease with another lifetime than the habit's then gets the longest interval that is likely: its server may set T1 in seconds, or as a part
// of the lifetime, or not at all.
func (h habit) dueAfter(c *clientState) binding.Time {
	switch {
	case c.is(regular):
		return c.interval.ms()
	case h.Interval == 0:
		return reboundAfter(c.valid)
	case isSameLifetime(c.valid, h.Valid):
		return h.Interval
	}
	return max(cmp.Or(c.interval.ms(), h.Interval), c.valid.ms()/2, binding.Time(float64(h.Interval)*float64(c.valid)/float64(h.Valid)))
}

// lateAfter returns how long after its last transaction a client is late.
func (h habit) lateAfter(c *clientState) binding.Time {
	due := h.dueAfter(c)
	return min(due+slack(due), reboundAfter(c.valid))
}

// learnInterval takes in the pause before a transaction. Only a timer repeats its pause: a restart or an outage does not. disturbed says that
// the client may have renewed in vain during the pause.
func (c *clientState) learnInterval(pause seconds, disturbed bool) {
	switch {
	case pause.ms() < minInterval:
		return
	case c.pause.ms() >= minInterval && isClose(pause, c.pause) && !disturbed:
		c.interval, c.flags = max(pause, c.pause), c.flags|regular
	case !c.is(regular) && !c.isMissing():
		c.interval = max(c.interval, pause)
	}
	c.pause = pause
}

// findHabit returns the habit of clients, or false unless half of those with a lease have renewed. It prefers a long interval: a short one
// would make timely clients late.
func findHabit(clients []clientState) (habit, bool) {
	var room [maxSamples]habit
	known, samples := room[:0], 0
	for i := 0; i < len(clients) && samples < maxSamples; i++ {
		if c := &clients[i]; c.status != ended && c.status != moved {
			if samples++; c.interval > 0 {
				known = append(known, habit{c.interval.ms(), c.valid})
			}
		}
	}
	if len(known) == 0 || 2*len(known) < samples {
		return habit{}, false
	}
	slices.SortFunc(known, func(a, b habit) int { return cmp.Compare(a.Interval, b.Interval) })
	return known[len(known)*3/4], true
}
