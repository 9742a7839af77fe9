package database

import (
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// Two agents of one database send the same changes, but one agent is slower. When the slower agent sends the end of a lease, the faster agent may
// already have sent the next lease of that address. The end must not remove that next lease. So the cluster applies an end only to the ended
// transaction and to older ones. But Kea's times are whole seconds. The cluster's rule therefore fails if a lease, its end and the next lease follow
// each other very quickly.
//
// For this reason the agent delays the end of a lease that has only just begun. If the next lease comes during the delay, the agent sends that lease
// instead of the end. Otherwise the agent looks at the database once more, and then sends the end. The end gets a time so early that every lease given
// after that look is newer.
const (
	endMargin = 1500 * time.Millisecond // by how much an end must be older than the next lease: Kea rounds down, and the cluster allows half a second
	holdFor   = endMargin + 500*time.Millisecond
	youngFor  = keastate.SameTime + holdFor // the sender dates the end of an older lease early enough
)

// heldEnds has the ends that wait. The zero value is empty.
type heldEnds struct {
	ends  map[netip.Addr]heldEnd
	first time.Time // no end is due before this time
	last  time.Time // all are due at this time
}

type heldEnd struct {
	row record.Row
	due time.Time
}

// add holds the end r, which came at the time at, if its lease was young. It reports whether it does.
func (h *heldEnds) add(r *record.Row, at time.Time) bool {
	given, now := time.Unix(r.Transaction(), 0), time.Now()
	if at.Sub(given) > youngFor {
		h.remove(r.Prefix.Addr())
		return false
	}
	due := now.Add(min(0, given.Sub(now)) + holdFor) // by the monotonic clock
	if len(h.ends) == 0 {
		h.ends, h.first = map[netip.Addr]heldEnd{}, due
	}
	if h.ends[r.Prefix.Addr()], h.last = (heldEnd{r.Clone(), due}), record.Later(h.last, due); due.Before(h.first) {
		h.first = due
	}
	return true
}

func (h *heldEnds) remove(a netip.Addr) { delete(h.ends, a) }

// listDue returns the ends that a look which began at t allows. Call removeDue after they were sent.
func (h *heldEnds) listDue(t time.Time) (rows []record.Row) {
	for _, e := range h.ends {
		if !e.due.After(t) {
			rows = append(rows, e.row)
		}
	}
	return rows
}

func (h *heldEnds) removeDue(t time.Time) {
	h.first = h.last
	for a, e := range h.ends {
		if !e.due.After(t) {
			delete(h.ends, a)
		} else if e.due.Before(h.first) {
			h.first = e.due
		}
	}
}

// untilDue returns how long it is until a look is needed.
func (h *heldEnds) untilDue(now time.Time) time.Duration {
	if len(h.ends) == 0 {
		return lookEvery
	}
	return h.first.Sub(now)
}
