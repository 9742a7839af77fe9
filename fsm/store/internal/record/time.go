package record

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Never is later than any time.
const Never = binding.Time(math.MaxInt64)

// AgeSlack is by how many milliseconds the times of one transaction may differ, if they are calculated from ages in two reports: ages are
// rounded, and reports take different times to arrive.
const AgeSlack = 5_000

// HalfSecond is the maximum difference, in milliseconds, between the times that two servers report for one transaction. Both write whole
// seconds, and the reported ages are exact except for the network delay.
const HalfSecond = 500

// ClockSlack is by how many milliseconds the times of one transaction may differ, if servers and cluster only have slightly different clocks.
const ClockSlack = 60_000

// ExpiryRounding is by how many milliseconds the expiry of a claim may differ from that of the owner, for the same transaction.
const ExpiryRounding = 1000 + HalfSecond

// KeepEarlyEndFor is the longest time for which the end of a binding is kept because it came before the binding's expiry.
const KeepEarlyEndFor = binding.Time(24 * time.Hour / time.Millisecond)

// keepRelaysFor is the minimum time for which the end of a relayed lease is kept. If the client returns within this time, its lease can inherit the
// relay data. The value is twice Kea's default hold-reclaimed-time.
const keepRelaysFor = binding.Time(2 * time.Hour / time.Millisecond)

// put48 writes a time as a signed number of milliseconds in six octets, and get48 reads it. The range is ±4,400 years around 1970.
func put48(b []byte, t binding.Time) {
	binary.LittleEndian.PutUint32(b, uint32(t))
	binary.LittleEndian.PutUint16(b[4:], uint16(t>>32))
}

func get48(b []byte) binding.Time {
	return binding.Time(binary.LittleEndian.Uint32(b)) | binding.Time(int16(binary.LittleEndian.Uint16(b[4:])))<<32
}

// ClampTime brings a time into the range that put48 can write into an entry.
func ClampTime(t binding.Time) binding.Time {
	return max(-1<<47, min(1<<47-1, t))
}
