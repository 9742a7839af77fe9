package database

import (
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// Two agents of one database send the same changes, and one agent is slower. When the slower agent sends an end, the other agent may already have
// sent the next lease of that address. The end must not end that next lease. The cluster applies an end only to the ended transaction and older
// ones. But Kea's times are whole seconds, so that fails if a lease, its end and the next lease come within moments.
//
// The end of such a young lease is held. If the next lease comes meanwhile, it takes the place of the end. Otherwise the end is sent after a
// look, and is dated so early that each lease after that look is newer.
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
