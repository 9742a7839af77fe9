package source

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/proof"
)

// A server whose clock is ahead drops leases that its clients still use. This file tells such leases from released ones. Its times are those of
// the server's clock, like stamps: seconds modulo 2^32, and 0 if unknown.

const (
	allLifetimes = 1 << 30 // seconds: longer than any lease
	farAhead     = 60      // seconds: more than the clocks of a working pair may differ
)

// isDatedAhead reports whether the stamp of a lease is far ahead of its transaction in cluster time.
func isDatedAhead(e *record.Entry) bool {
	return e.Stamp != 0 && int32(e.Stamp-uint32(e.LastTransaction/1000)) > farAhead
}

// isFromBeforeCorrection reports whether a clock has dated the report e ahead, and has been set back since. Such a lease has no age.
func (by *Reporter) isFromBeforeCorrection(e *record.Entry) bool {
	return isDatedAhead(e) && e.LastTransaction >= by.clock
}

// sawCorrectedRenewal reports whether the report e has an older stamp than the stored lease only because the clock was ahead before. An agent
// must have looked until just now: otherwise a restore may have come between the two.
func (by *Reporter) sawCorrectedRenewal(old, e *record.Entry) bool {
	of, lag := by.resyncOf(old.Generation), binding.Time(int32(old.Stamp-e.Stamp))*1000
	isCorrected := by.Resync.beganAtStamp(e.Stamp) && lag > 2*record.AgeSlack
	return isCorrected && ((of != nil && of.Epoch == by.Resync.Epoch) || by.mayHaveLeftTogether(by.Resync))
}

// hasExpiredBy reports whether a binding has expired when its server's clock shows now, which is 0 if unknown.
func hasExpiredBy(now, stamp, valid uint32) bool {
	const rounding = 10 // seconds: how exactly an agent knows its server's clock
	return now != 0 && stamp != 0 && valid != binding.Infinity && int64(int32(now-stamp))+rounding >= int64(valid)
}

// noteClock takes the server's clock at the end of a resync that omits the remaining bindings of x. It returns the latest time that this clock
// has shown at such an end, because a clock that is corrected brings back no lease that it has ended. x may be nil.
func (s *Set) noteClock(x *resync, now uint32) uint32 {
	if x == nil {
		return now
	}
	if now != 0 && (x.lostAt == 0 || int32(now-x.lostAt) > 0) {
		x.lostAt = now
	}
	return x.lostAt
}

// LostByClock reports whether a missing binding has expired by its server's clock. That clock may have been ahead, so the loss is no sign that
// the lease has ended.
func (src *Source) LostByClock(gen uint8, stamp, valid uint32) bool {
	of := src.resyncOf(gen)
	return of != nil && hasExpiredBy(of.lostAt, stamp, valid)
}

// holdReclaimed is for how many seconds after its expiry Kea keeps a lease, by default. Until then its agent sees the lease, and reports the time.
const holdReclaimed = 3600

// furthestUnseen returns how far the server's clock may have run while no agent watched it. st is a resync of another session than the one that
// sent the missing leases. The clock has not passed the expiry of a lease that st has repeated unchanged. If there is no such lease, and
// several are missing, the clock may have passed all.
func furthestUnseen(st *resync, missing int, now uint32) uint32 {
	var first uint32
	for gen := range st.repeated {
		first = earlierStamp(first, st.repeated[gen].firstExpiry)
	}
	switch {
	case now == 0:
	case first == 0 && proof.IsWipe(missing, 0):
		return now + allLifetimes
	case first != 0 && int32(first-now) > holdReclaimed:
		return first - holdReclaimed
	}
	return now
}

func earlierStamp(a, b uint32) uint32 {
	if a == 0 || b != 0 && int32(b-a) < 0 {
		return b
	}
	return a
}
