package archive

import (
	"cmp"
	"maps"
	"strings"

	"github.com/leasehold/leasehold/internal/leaseevent"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// halfSecond, in milliseconds, is added to a time from a DHCP server. Servers round down to whole seconds, so the sum is the middle of that
// second. It stays within that second even if the clocks differ a little.
const halfSecond = 500

// latestEnd returns when the row of an event's lease ends if the lease runs out.
func latestEnd(e *adminv1.LeaseEvent) int64 {
	return min(cmp.Or(e.GetExpiresMs(), never)+halfSecond, never)
}

// maxPlaces is how many rows of the table places a writer caches.
const maxPlaces = 1 << 16

// newestRow returns the id and the times of the newest row of an address, or zeros if it has none.
func (w *writer) newestRow(address string) (r row) {
	w.scanOne([]any{&r.id, &r.from, &r.until}, "SELECT id, from_ms, ifnull(until_ms, 1<<60) FROM leases l "+whereBeganBefore, address, never)
	return r
}

func (w *writer) loadRow(id int64) row {
	for r := range w.selectRows("WHERE l.id = ?", id) {
		return r
	}
	return row{}
}

func (w *writer) deleteRow(r row) {
	w.exec("DELETE FROM leases WHERE id = ?", r.id)
	w.exec("DELETE FROM keys WHERE key IN (?, ?, ?, ?, ?, ?)", keysOf(r.lease, r.id)...)
}

func (w *writer) endRow(id, at int64, reason string) {
	w.exec("UPDATE leases SET until_ms = max(from_ms, ?), reason = ? WHERE id = ?", at, reason, id)
}

func (w *writer) recordEnd(e *adminv1.LeaseEvent) {
	now, address := e.GetTimeMs(), e.GetLease().GetAddress()
	if e.GetSeenMs() != 0 {
		w.markOpenRow(e, never)
	}
	w.exec("UPDATE leases SET until_ms = max(from_ms, ?), reason = ? WHERE until_ms IS NULL AND id = (SELECT id FROM leases l "+whereBeganBefore+")",
		min(now, max(w.lastGapStart, latestEnd(e))), e.GetReason(), address, never)
	if e.GetExpiresMs() == 0 {
		w.exec("UPDATE gaps SET until_ms = ? WHERE prefix = ? AND source = '' AND until_ms = ?", now, address, never)
	}
}

// endAbsentLeases ends the rows whose leases were not in the state that came after missed events.
func (w *writer) endAbsentLeases() {
	const absent = " WHERE until_ms IS NULL AND id NOT IN present"
	for _, s := range w.sources {
		if seen := s.lastSeen(); seen != 0 && seen < w.until-exactMS {
			w.exec(addUnseen+absent+" AND place IN (SELECT id FROM places WHERE source = ?3)", seen, never, s.name)
		}
	}
	w.exec("UPDATE leases SET until_ms = max(from_ms, ?), reason = 'gap'"+absent, w.until)
	w.exec("DELETE FROM present")
}

// beginLease returns the id of the open row for the lease of an event. It adds a row, unless the client already has the lease on this line.
func (w *writer) beginLease(e *adminv1.LeaseEvent) int64 {
	l, present := e.GetLease(), e.GetKind() == adminv1.LeaseEvent_PRESENT
	last := w.newestRow(l.GetAddress())
	from := w.dateLease(e, &last)
	if last.until != never {
		return w.insertLease(e, max(from, last.from, last.until))
	}
	last = w.loadRow(last.id)
	switch s := w.sources[last.lease.GetSource()]; {
	case present && sameHolding(last.lease, l): // it may have been renewed among the missed events
		at := e.GetLastTransactionMs()
		maps.DeleteFunc(last.unseen, func(from, until int64) bool { return at < from && until != never }) // no transaction has followed a deletion
		w.settleUnseen(last, at)
		w.markUnseen(last.id, s, s.lastSeen(), at)
		return last.id
	case sameHolding(last.lease, l):
		return last.id
	case present:
		w.markUnseen(last.id, s, s.lastSeen(), never)
		w.endRow(last.id, w.until, "gap")
		from = max(from, w.until)
	case e.GetReason() == leaseevent.KnownLine && e.GetLastTransactionMs() <= last.from+exactMS && last.unseen == nil: // it was there from the start
		w.deleteRow(last)
		from = last.from
	case e.GetReason() == leaseevent.NewSource:
		w.endRow(last.id, from, newSource)
	case e.GetKind() == adminv1.LeaseEvent_MOVE:
		w.endRow(last.id, from, newLine)
	default:
		w.endRow(last.id, from, "new lease")
	}
	return w.insertLease(e, max(from, last.from))
}

// insertLease adds the row of an event. A lease in the state that is older than the missed events, and that the archive lacks, may come from
// an old backup. It is unseen for as long as it can last.
func (w *writer) insertLease(e *adminv1.LeaseEvent, from int64) int64 {
	id := w.insertRow(e.GetLease(), from)
	if e.GetKind() == adminv1.LeaseEvent_PRESENT && e.GetLastTransactionMs() < w.sources[e.GetLease().GetSource()].lastSeen()-exactMS {
		w.markUnseen(id, nil, from, max(from, cmp.Or(e.GetExpiresMs(), never)))
	}
	return id
}

// dateLease returns when the row for an event begins: when the cluster learned of the lease, or in the second of the client's last
// transaction if that is earlier. If that contradicts what is recorded, it adds a gap, or shortens the last row of the address.
func (w *writer) dateLease(e *adminv1.LeaseEvent, last *row) int64 {
	l, now, at := e.GetLease(), e.GetTimeMs(), max(e.GetLastTransactionMs(), w.lastGapStart)
	switch moves, late := e.GetKind() == adminv1.LeaseEvent_MOVE, at < now-exactMS; {
	case moves && e.GetSeenMs() != 0:
		return min(now, max(at, e.GetSeenMs()))
	case !late && e.GetKind() == adminv1.LeaseEvent_BEGIN:
		return min(now, at+halfSecond)
	case !late || moves:
		return now
	}
	s := w.sources[l.GetSource()]
	if e.GetKind() == adminv1.LeaseEvent_PRESENT || s == nil || s.proven == s.from { // no proof says otherwise
		return at
	}
	follows := at >= last.until-exactMS // the times are not exact, but a client's own transaction may be the one just before its release
	if follows && at <= last.until && s.seen != 0 {
		follows = !sameClient(w.loadRow(last.id).lease, l)
	}
	switch inGap := at >= s.proven-exactMS; {
	case follows && !inGap:
		w.addGap("", l.GetAddress(), at, now, "a lease of this address was reported late")
	case follows, inGap && last.until == never:
	case !inGap || !w.makeWay(w.loadRow(last.id), s, l, at):
		until := latestEnd(e)
		w.addGap("", l.GetAddress(), min(last.until, now), until, "the server went back to an old lease of this address")
	default:
		last.until = max(last.from, at)
	}
	return at
}

// makeWay shortens the row r, because the lease l began before its end, at a time when the source s was not proven. It returns false if l is
// rather an old lease that has come back: its client was seen to give it up, or the row is newer.
func (w *writer) makeWay(r row, s *source, l *adminv1.EventLease, at int64) bool {
	endWasSeen := s.seen != 0
	for _, until := range r.unseen {
		endWasSeen = endWasSeen && until < r.until
	}
	if endWasSeen && (sameClient(r.lease, l) || at <= r.from) {
		return false
	}
	if endWasSeen { // by a partner that did not know of l
		w.markUnseen(r.id, s, s.proven, never)
	}
	w.endRow(r.id, at, r.reason)
	return true
}

func (w *writer) insertRow(l *adminv1.EventLease, from int64) int64 {
	id, _ := w.exec("INSERT INTO leases VALUES (NULL, ?, ?, NULL, NULL, ?, ?, ?, ?, ?, ?, ?, ?, ?, NULL)", l.GetAddress(), from, w.placeID(l),
		l.GetClient(), l.GetMac(), l.GetHostName(), l.GetPort(), l.GetUplink(), l.GetRemoteId(), l.GetSubscriberId(), checksumOf(l, from))
	w.exec("INSERT OR IGNORE INTO keys VALUES (?), (?), (?), (?), (?), (?)", keysOf(l, id)...)
	if _, bits, ok := strings.Cut(l.GetAddress(), "/"); ok && !w.lengths[bits] {
		w.lengths[bits] = true
		w.exec("INSERT OR IGNORE INTO lengths VALUES (?)", bits)
	}
	return id
}

// placeID returns the id of the lease's source, link and relay in the table places. It adds the row if it is missing.
func (w *writer) placeID(l *adminv1.EventLease) int64 {
	key := [...]string{l.GetSource(), l.GetLink(), l.GetRelay(), string(l.GetRelayId())}
	id, known := w.places[key]
	if known {
		return id
	}
	if values := []any{key[0], key[1], key[2], l.GetRelayId()}; !w.scanOne([]any{&id}, "SELECT id FROM places WHERE source = ? AND link = ? AND relay = ? AND relay_id IS ?", values...) {
		id, _ = w.exec("INSERT INTO places VALUES (NULL, ?, ?, ?, ?)", values...)
	}
	if len(w.places) == maxPlaces {
		clear(w.places)
	}
	w.places[key] = id
	return id
}
