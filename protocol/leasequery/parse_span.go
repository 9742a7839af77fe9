package leasequery

import (
	"math"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// span is the time range that a query asks for (RFC 7653 6.3.2, 6.3.3). The range includes its start time and its end time. Both are in seconds
// since the year 2000, modulo 2^32.
type span struct {
	start, end       uint32
	hasStart, hasEnd bool
}

func (s *span) isSet() bool { return s.hasStart || s.hasEnd }

// parseTimes reads OPTION_LQ_START_TIME and OPTION_LQ_END_TIME. Each option may be at the top level of the message or inside OPTION_LQ_QUERY. The
// meaning is the same in both places.
func (s *span) parseTimes(message, inner dhcpv6.Options) (r *refusal) {
	if s.start, s.hasStart, r = parseTime(dhcpv6.OptionLQStartTime, message, inner); r != nil {
		return r
	}
	if s.end, s.hasEnd, r = parseTime(dhcpv6.OptionLQEndTime, message, inner); r != nil {
		return r
	}
	if s.hasStart && s.hasEnd && int32(s.end-s.start) < 0 { // the numbers wrap around (RFC 7653 6.3.1)
		return refuse(dhcpv6.StatusMalformedQuery, "the start time is after the end time")
	}
	return nil
}

// parseTime reads OPTION_LQ_START_TIME or OPTION_LQ_END_TIME.
func parseTime(code dhcpv6.OptionCode, message, inner dhcpv6.Options) (at uint32, given bool, r *refusal) {
	if message.Count(code)+inner.Count(code) > 1 {
		return 0, false, refuse(dhcpv6.StatusMalformedQuery, "more than one %v", code)
	}
	v, ok := message.First(code)
	if !ok {
		v, ok = inner.First(code)
	}
	if !ok {
		return 0, false, nil
	}
	t, err := dhcpv6.ParseStartTime(v) // OPTION_LQ_END_TIME is written alike
	if err != nil {
		return 0, false, refuse(dhcpv6.StatusMalformedQuery, "%v has a wrong length: %d octets", code, len(v))
	}
	return uint32(t), true, nil
}

// timeNear converts a 32-bit time from a query into cluster time. The 32-bit value wraps around (RFC 7653 6.3.1), so it can stand for several times.
// timeNear returns the time that is nearest to clock.
func timeNear(absolute uint32, clock binding.Time) binding.Time {
	return binding.Time(clock.Seconds()+int64(int32(absolute-clock.BaseTime()))) * 1000
}

// changes is a range of change numbers. The range includes both from and to.
type changes struct{ from, to uint64 }

// allChanges is the range that includes every change.
var allChanges = changes{0, math.MaxUint64}

func (c changes) has(n uint64) bool { return c.from <= n && n <= c.to }

// toChanges converts the time range into the range of change numbers that belong to this time.
func (s *span) toChanges(clock binding.Time) changes {
	c := allChanges
	if s.hasStart {
		c.from = binding.ChangesFrom(timeNear(s.start, clock)) + 1
	}
	if s.hasEnd { // to the last millisecond of that second
		c.to = binding.ChangesFrom(timeNear(s.end, clock) + 1000)
	}
	return c
}
