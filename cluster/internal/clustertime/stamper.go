package clustertime

import (
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Slew limits: the fraction of elapsed time by which the leader's clock may run fast or slow to approach the voters' median wall clock.
const (
	maxSlew = 10   // one tenth, if the two clocks are close: no lease is off by more than their difference
	farSlew = 1000 // if they are far apart: wall clocks that are wrong for days then hardly shorten a lease
)

// stamper produces the timestamps that the leader writes into log entries. Within a term, a timestamp is the previous one plus the elapsed
// monotonic time, slewed by at most a tenth towards the median wall clock that a majority of the voters agrees on. An instant is a monotonic
// duration since an origin that the caller chooses. A stamper is not safe for concurrent use.
type stamper struct {
	caughtUp bool          // whether catchUp was called
	madeUp   time.Duration // the part of carriedLag that the start of the term has used
	clock    int64         // nanoseconds since 1970, as of at
	at       time.Duration // monotonic instant of clock
	target   int64         // median wall clock in nanoseconds since 1970, as of seen
	seen     time.Duration
	slew     int64 // part of elapsed time by which the clock may run fast or slow; 0: there is no target
}

// carriedLag is how far behind a new leader's clock may begin: its node may have applied the last entry long after that was stamped, as
// after a restart or on slow disks. The leader makes that up in one step. If it slewed, the leases of its first seconds would end that much too early.
const carriedLag = 10 * time.Second

// newStamper makes the clock by which a new leader stamps log entries: it shows start at the instant at.
func newStamper(start binding.Time, at time.Duration) *stamper {
	return &stamper{clock: int64(start) * int64(time.Millisecond), at: at}
}

// follow starts to slew the leader's clock towards the median of the voters' wall clocks, and returns the time at the instant at. If no
// majority agrees on the median, the clock follows monotonic time alone.
func (s *stamper) follow(median binding.Time, v clockAgreement, maxStep, at time.Duration) binding.Time {
	now := s.stamp(at)
	s.target, s.seen, s.slew = int64(median)*int64(time.Millisecond), at, maxSlew
	switch off := median.Sub(now); {
	case v != agreed:
		s.slew = 0
	case off.Abs() > maxStep:
		s.slew = farSlew
	}
	return now
}

// catchUp steps to the median of the voters' wall clocks, if it is the first of the term and at most carriedLag ahead.
func (s *stamper) catchUp(median binding.Time, v clockAgreement, maxStep, at time.Duration) {
	if !s.caughtUp && v == agreed && median.Sub(s.stamp(at)) <= min(carriedLag-s.madeUp, maxStep) {
		s.step(median, at)
	}
	s.caughtUp = true
}

// step moves the leader's clock forward to t, if t is later. Only a new leader may do this: see TermClock.Set and catchUp.
func (s *stamper) step(t binding.Time, at time.Duration) {
	s.advance(at)
	s.clock = max(s.clock, int64(t)*int64(time.Millisecond))
}

// stamp returns the timestamp for a log entry at the instant at. Timestamps never run backward, even if the instants do.
func (s *stamper) stamp(at time.Duration) binding.Time {
	s.advance(at)
	return binding.Time(s.clock / int64(time.Millisecond))
}

func (s *stamper) advance(at time.Duration) {
	elapsed := int64(at - s.at)
	if elapsed <= 0 {
		return
	}
	s.at = at
	s.clock += elapsed
	if s.slew == 0 {
		return
	}
	off := s.target + int64(at-s.seen) - s.clock
	limit := elapsed / s.slew
	s.clock += min(max(off, -limit), limit)
}
