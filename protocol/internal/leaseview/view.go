// Package leaseview has code for reading a view. The DHCPv6 and DHCPv4 query engines share this code.
package leaseview

import (
	"math"

	"github.com/leasehold/leasehold/fsm/binding"
)

// FreshFor is how long, in milliseconds, an answer uses only its own view. Nearly all answers are complete by then. A later message about a lease
// that has run out needs the newest state.
const FreshFor = 1000

// SecondsSince returns the whole seconds from t to now, at least 0. Answers give the time of the last transaction in this form.
func SecondsSince(t, now binding.Time) uint32 {
	return uint32(min(max(0, (now-t)/1000), math.MaxUint32))
}

// Pinned returns v.Pinned(), or 0 if v is nil.
func Pinned(v binding.View) int64 {
	if v == nil {
		return 0
	}
	return v.Pinned()
}

// Kept returns v.Kept(), or 0 if v is nil.
func Kept(v binding.View) int64 {
	if v == nil {
		return 0
	}
	return v.Kept()
}
