package kea

import (
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// TestDeletedWhileAClockIsAhead: with flush-reclaimed-timer-wait-time 0, Kea writes the same line for a lease that only seems to have run out as
// for a released one. Its client is online.
func TestDeletedWhileAClockIsAhead(t *testing.T) {
	deleted := func(i int, cltt int64) record.Row {
		r := numbered(i, cltt)
		r.Valid, r.Expire = 0, cltt
		return r
	}
	for _, back := range []bool{false, true} { // before the agent has read the lines
		h := newHand(t, true)
		lead := time.Duration(0)
		h.kea.Clock.WallLead = func() time.Duration { return lead }
		set := func(by time.Duration) {
			h.now, lead = h.now.Add(by), lead+by
			h.Condition() // the agent asks for it all the time
		}
		h.say(merge.Journal, input.Changes{Rows: []record.Row{numbered(1, someCLTT), numbered(2, someCLTT), numbered(3, someCLTT), numbered(4, someCLTT)}})
		h.say(merge.Journal, input.Changes{Rows: []record.Row{deleted(4, someCLTT)}})
		h.holds(1, 2, 3)
		set(24 * time.Hour)
		if back {
			set(-24 * time.Hour)
		}
		released := numbered(3, someCLTT)
		released.State = record.StateReleased
		h.say(merge.Journal, input.Changes{Rows: []record.Row{deleted(1, someCLTT), deleted(2, someCLTT), released}})
		h.holds(1, 2)
		h.say(merge.Journal, input.Snapshot{Rows: []record.Row{deleted(1, someCLTT), deleted(2, someCLTT)}, Asked: h.tick()}) // the file is read again
		h.holds(1, 2)
		h.now = h.now.Add(time.Minute)
		renewed := h.now.Unix()
		h.say(merge.Journal, input.Changes{Rows: []record.Row{numbered(1, renewed), deleted(1, renewed)}})
		h.holds(2)
	}
}
