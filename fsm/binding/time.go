package binding

import "time"

// Time is cluster time in milliseconds since 1970-01-01T00:00:00Z. The leader writes it into each log entry, and it never runs backward. It
// is not the wall clock of any node.
type Time int64

// Infinity is the value of a lifetime that never runs out (RFC 8415 7.7: 0xffffffff).
const Infinity uint32 = 0xffffffff

// leasequeryEpoch is 2000-01-01T00:00:00Z in seconds since 1970: the origin of absolute times in RFC 7653 6.3.1.
const leasequeryEpoch = 946684800

// Seconds returns t in whole seconds since 1970, rounded down.
func (t Time) Seconds() int64 {
	s := int64(t) / 1000
	if int64(t)%1000 < 0 {
		s--
	}
	return s
}

// BaseTime returns t in the format of RFC 7653 6.3.1: seconds since 2000-01-01T00:00:00Z, rounded down, modulo 2^32.
func (t Time) BaseTime() uint32 { return uint32(t.Seconds() - leasequeryEpoch) }

// Add returns t+d, with a precision of one millisecond. d may be negative.
func (t Time) Add(d time.Duration) Time { return t + Time(d.Milliseconds()) }

// Sub returns the duration t-u.
func (t Time) Sub(u Time) time.Duration { return time.Duration(t-u) * time.Millisecond }

// FromWall converts the wall-clock time w to a Time.
func FromWall(w time.Time) Time { return Time(w.UnixMilli()) }

// Remaining returns the remaining seconds of a lifetime. The argument lt is the time at which the lifetime began (the last transaction),
// and the argument now is the current time. The result is 0 if the lifetime has run out, and the full lifetime if lt is in the future. A
// lifetime of Infinity stays Infinity.
func Remaining(lifetime uint32, lt, now Time) uint32 {
	if lifetime == Infinity {
		return Infinity
	}
	elapsed := (int64(now) - int64(lt)) / 1000
	switch {
	case elapsed <= 0:
		return lifetime
	case elapsed >= int64(lifetime):
		return 0
	}
	return lifetime - uint32(elapsed)
}

// Expiry returns the time at which a lifetime runs out. The lifetime is in seconds, and begins at the time lt (the last transaction). ok is
// false if the lifetime is Infinity.
func Expiry(lifetime uint32, lt Time) (at Time, ok bool) {
	if lifetime == Infinity {
		return 0, false
	}
	return lt + Time(lifetime)*1000, true
}
