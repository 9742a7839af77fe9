package renewals

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// No server stores the time to renew (T1) with a lease, and it may be any part of the lifetime. So it is learned from a few clients of each group.

const (
	maxSamples  = 16   // how many clients of a group are followed
	minInterval = 5000 // in milliseconds; transactions that are closer to each other are one exchange
	minSlack    = 3000 // in milliseconds; servers write whole seconds
)

// habit is when clients renew.
type habit struct {
	Interval binding.Time `json:"interval"` // milliseconds from one renewal to the next; 0: not known
	Valid    uint32       `json:"valid"`    // the lifetime of the leases with that interval, in seconds
}

// isClose reports whether two durations differ by no more than clients vary their timers.
func isClose(a, b binding.Time) bool { return max(a, b)-min(a, b) <= max(a, b)/4+minSlack }

// isFor reports whether the habit is that of leases with about this lifetime.
func (h habit) isFor(valid uint32) bool { return max(valid, h.Valid)-min(valid, h.Valid) <= h.Valid/16 }

// lateAfter returns how long after its last transaction a lease with this lifetime is late, and how much of that time is slack. A lease with
// another lifetime gets the longest interval that is likely: its server may set T1 in seconds, or as a part of the lifetime, or not at all.
func (h habit) lateAfter(valid uint32) (after, slack binding.Time) {
	life, interval := binding.Time(valid)*1000, h.Interval
	if !h.isFor(valid) {
		interval = max(interval, life/2, binding.Time(float64(interval)*float64(valid)/float64(h.Valid)))
	}
	interval = min(interval, life*7/8) // then a client rebinds (RFC 2131 4.4.5)
	slack = min(interval/8+minSlack, (life-interval)/4)
	return interval + slack, slack
}

// sample is a client that is followed.
type sample struct {
	id       uint64
	last     binding.Time // its last transaction
	previous binding.Time // the interval before that
	habit
	repeated bool // whether the client has had the interval of its habit twice in a row
	retries  retries
}

// follow returns the sample after a lease of its client was seen. Only a timer repeats its interval: a restart or an outage does not.
func (s sample) follow(l Lease) sample {
	interval := l.Last - s.last
	if interval > 0 {
		s.retries = s.retries.follow(&s, l)
	}
	if interval >= minInterval && s.retries.count == 0 {
		if s.previous != 0 && isClose(interval, s.previous) {
			s.Interval, s.repeated = max(interval, s.previous), true
		} else if !s.repeated {
			s.Interval = max(s.Interval, interval)
		}
		s.previous = interval
	} else if s.retries.count > 0 {
		s.previous = 0
	}
	if !s.isFor(l.Valid) {
		s = sample{id: s.id, habit: habit{Valid: l.Valid}}
	}
	s.last = l.Last
	return s
}

// findHabit returns the habit of a group, or false unless half of its samples have renewed. It prefers a long interval: a short one would
// make punctual clients late.
func findHabit(samples []sample) (habit, bool) {
	var room [maxSamples]habit
	known := room[:0]
	for _, s := range samples {
		if s.Interval > 0 {
			known = append(known, s.habit)
		}
	}
	if len(known) == 0 || 2*len(known) < len(samples) {
		return habit{}, false
	}
	slices.SortFunc(known, func(a, b habit) int { return int(a.Interval - b.Interval) })
	return known[len(known)*3/4], true
}
