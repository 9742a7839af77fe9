package database

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

func TestHeldEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the clock stands still at a whole second
		now := time.Now()
		end := func(n byte, age time.Duration) *record.Row {
			return lease{transaction: uint32(now.Add(-age).Unix()), bits: 32}.end(netip.AddrFrom4([4]byte{192, 0, 2, n}))
		}
		var h heldEnds
		expect := func(what string, at time.Duration, due int, next time.Duration) {
			t.Helper()
			if rows := h.listDue(now.Add(at)); len(rows) != due || h.untilDue(now) != next {
				t.Fatalf("%s: %d ends are due after %v, and the next look after %v; want %d, and %v", what, len(rows), at, h.untilDue(now), due, next)
			}
		}
		if h.add(end(1, youngFor+time.Second), now) {
			t.Fatal("the end of an old lease is held")
		}
		expect("no end", time.Hour, 0, lookEvery)

		if !h.add(end(1, 0), now) || !h.add(end(2, time.Second), now) || !h.add(end(3, -time.Hour), now) {
			t.Fatal("the end of a young lease is not held")
		}
		expect("too early", holdFor-time.Second-1, 0, holdFor-time.Second)
		expect("the oldest lease", holdFor-time.Second, 1, holdFor-time.Second)
		expect("also a lease of the future", holdFor, 3, holdFor-time.Second)

		h.removeDue(now.Add(holdFor - time.Second))
		expect("one was sent", holdFor, 2, holdFor)
		h.remove(end(1, 0).Prefix.Addr())
		expect("the next lease has come", holdFor, 1, holdFor)
		h.add(end(3, time.Hour), now)
		expect("an end that is sent at once takes the place", holdFor, 0, lookEvery)
	})
}
