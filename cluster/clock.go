package cluster

import (
	"slices"
	"sync/atomic"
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
	clock    int64         // nanoseconds since 1970, as of at
	at       time.Duration // monotonic instant of clock
	target   int64         // median wall clock in nanoseconds since 1970, as of seen
	seen     time.Duration
	slew     int64 // part of elapsed time by which the clock may run fast or slow; 0: there is no target
}

// carriedLag is how far behind a new leader's clock may begin: its node may have applied the last entry long after that was stamped, as
// after a restart. The leader makes that up in one step. If it slewed, the leases of its first seconds would end that much too early.
const carriedLag = 2 * time.Second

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
	if !s.caughtUp && v == agreed && median.Sub(s.stamp(at)) <= min(carriedLag, maxStep) {
		s.step(median, at)
	}
	s.caughtUp = true
}

// step moves the leader's clock forward to t, if t is later. Only a new leader may do this: see settleClock and catchUp.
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

// wallReport is a node's wall clock, as of the instant at.
type wallReport struct {
	name string
	wall binding.Time
	at   time.Duration
}

// farthestWall, in the year 2116, is the upper limit for wall clocks: nanoseconds since 1970 must fit into 63 bits.
const farthestWall = binding.Time(1 << 62 / int64(time.Millisecond))

// readWall converts a wall clock reading to a binding.Time between 0 and farthestWall.
func readWall(w time.Time) binding.Time { return min(max(binding.FromWall(w), 0), farthestWall) }

// medianWall is the median of the wall clocks that nodes have reported to the leader, carried forward to the instant at. There must be a
// report.
func medianWall(reports []wallReport, at time.Duration) binding.Time {
	walls := make([]binding.Time, len(reports))
	for i, r := range reports {
		walls[i] = r.wall.Add(at - r.at)
	}
	slices.Sort(walls)
	mid := len(walls) / 2
	if len(walls)%2 == 1 {
		return walls[mid]
	}
	return walls[mid-1] + (walls[mid]-walls[mid-1])/2
}

// clockAgreement is the result of comparing the voters' wall clocks.
type clockAgreement uint8

const (
	unheard  clockAgreement = iota // too few voters have answered: nothing is known yet
	agreed                         // a majority lies within Config.ClockMaxStep of the median
	disputed                       // no majority lies that close to the median
)

// compareWallClocks returns the median of the reported wall clocks, and whether a majority of all voters lies within maxStep of it. Only then
// may a new leader move cluster time forward to the median.
func compareWallClocks(reports []wallReport, voters int, maxStep time.Duration, at time.Duration) (binding.Time, clockAgreement) {
	majority := voters/2 + 1
	if len(reports) < majority {
		return 0, unheard
	}
	median := medianWall(reports, at)
	near := 0
	for _, r := range reports {
		if d := r.wall.Add(at - r.at).Sub(median); d >= -maxStep && d <= maxStep {
			near++
		}
	}
	if near < majority {
		return median, disputed
	}
	return median, agreed
}

// Clock keeps cluster time on one node. The time is the timestamp of the newest applied log entry, plus the monotonic time that has elapsed
// since the node applied that entry. A Clock never reads the wall clock.
type Clock struct {
	latest atomic.Pointer[reading]
}

// reading is a clock and the monotonic instant at which it was applied.
type reading struct {
	clock binding.Time
	at    time.Time
}

// NewClock returns a Clock that shows 0 until the first log entry is applied.
func NewClock() *Clock { return &Clock{} }

// Applied sets the clock to the timestamp of a log entry. The state machine calls it after applying the entry (fsm.Config.Applied). A
// timestamp that is not newer than the previous one is ignored: that entry did not advance cluster time.
func (c *Clock) Applied(_ uint64, clock binding.Time) {
	if last := c.latest.Load(); last == nil || clock > last.clock {
		c.latest.Store(&reading{clock: clock, at: time.Now()})
	}
}

// Now returns cluster time as this node knows it, or 0 before any log entry was applied.
func (c *Clock) Now() binding.Time {
	last := c.latest.Load()
	if last == nil {
		return 0
	}
	return last.clock.Add(time.Since(last.at))
}
