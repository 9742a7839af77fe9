package archive

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// checkpointEvery is how often the write-ahead log is emptied. The limit is a time and not a size: a small size would slow down a busy
// archive, and a large size would be too large for a quiet one.
const checkpointEvery = 2 * time.Second

// halfSecond, in milliseconds, is added to a time from a DHCP server. Servers round down to whole seconds, so the sum is the middle of that
// second. It stays within that second even if the clocks differ a little.
const halfSecond = 500

// maxPlaces is how many rows of the table places a writer caches.
const maxPlaces = 1 << 16

// writer writes events to a file. After an error it must be closed, because its cached state may differ from the file.
type writer struct {
	*database
	position       string
	until          int64           // the file has all events before this time, in milliseconds
	lastGapStart   int64           // when the archive last began to miss events. Later leases may come from an old backup, so they must not change earlier history
	lastCheckpoint time.Time       // when the write-ahead log was last emptied
	lengths        map[string]bool // the prefix lengths that this writer has added to the table lengths
	places         map[[4]string]int64
	sources        map[string]*source // by name, without the forgotten sources
}

// openWriter opens a file, and makes it if it is missing or empty.
func openWriter(path string) (*writer, error) {
	if f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL, 0o640); err == nil { // SQLite would let everybody read it
		_ = f.Close() // nothing was written
	}
	d, err := openDatabase(path, "_pragma=synchronous(normal)&_pragma=secure_delete(on)&_pragma=cache_size(-32768)&_pragma=wal_autocheckpoint(0)")
	if err != nil {
		return nil, err
	}
	w := &writer{database: d, lengths: map[string]bool{}, places: map[[4]string]int64{}, sources: map[string]*source{}}
	err = d.transaction(func() {
		if !d.scanOne([]any{new(int)}, "SELECT 1 FROM sqlite_schema") {
			d.exec(fmt.Sprintf("%s PRAGMA application_id = %d; PRAGMA user_version = %d", schema, applicationID, version))
		}
		d.checkFile()
		d.scanOne([]any{&w.position, &w.until}, "SELECT position, until_ms FROM archive")
		d.scanOne([]any{&w.lastGapStart}, "SELECT from_ms FROM gaps WHERE prefix = '' AND source = '' ORDER BY until_ms DESC")
		for _, s := range d.loadSources() {
			if s.until == never {
				w.sources[s.name] = &s
			}
		}
	})
	if err == nil {
		d.exec("PRAGMA journal_mode = wal; CREATE TEMP TABLE present (id INTEGER PRIMARY KEY)")
		err = d.takeError()
	}
	if err != nil {
		return nil, errors.Join(err, d.db.Close())
	}
	return w, nil
}

// close moves the write-ahead log into the file, and closes the file. SQLite would not move the log by itself if the file was renamed.
func (w *writer) close() error {
	w.exec("PRAGMA main.wal_checkpoint(truncate)")
	return cmp.Or(w.takeError(), wrapFileError(w.path, w.db.Close()))
}

// write stores the events of a message and its position, in one transaction.
func (w *writer) write(m *adminv1.FollowResponse) error {
	if time.Since(w.lastCheckpoint) > checkpointEvery {
		w.exec("PRAGMA main.wal_checkpoint")
		w.lastCheckpoint = time.Now()
	}
	return w.transaction(func() {
		for _, e := range m.GetEvents() {
			w.apply(e)
		}
		if m.GetPools() != nil {
			w.setPools(m.GetPools())
		}
		w.position, w.until = m.GetPosition(), max(w.until, m.GetTimeMs())
		w.exec("UPDATE archive SET position = ?, until_ms = ?", w.position, w.until)
	})
}

func (w *writer) apply(e *adminv1.LeaseEvent) {
	now := e.GetTimeMs()
	switch e.GetKind() {
	case adminv1.LeaseEvent_BEGIN, adminv1.LeaseEvent_MOVE:
		w.beginLease(e)
	case adminv1.LeaseEvent_PRESENT:
		w.exec("INSERT OR IGNORE INTO present VALUES (?)", w.beginLease(e))
	case adminv1.LeaseEvent_END:
		w.exec("UPDATE leases SET until_ms = max(from_ms, ?), reason = ? WHERE until_ms IS NULL AND id = (SELECT id FROM leases l "+whereBeganBefore+")",
			min(now, max(w.lastGapStart, cmp.Or(e.GetExpiresMs(), never)+halfSecond)), e.GetReason(), e.GetLease().GetAddress(), never)
		if e.GetExpiresMs() == 0 {
			w.exec("UPDATE gaps SET until_ms = ? WHERE prefix = ? AND source = '' AND until_ms = ?", now, e.GetLease().GetAddress(), never)
		}
	case adminv1.LeaseEvent_DOUBT:
		w.recordDoubt(e)
	case adminv1.LeaseEvent_PROOF:
		w.recordProof(e)
	case adminv1.LeaseEvent_GAP:
		w.lastGapStart = min(w.until, now)
		w.exec("DELETE FROM present")
	case adminv1.LeaseEvent_GAP_END:
		w.exec("UPDATE leases SET until_ms = max(from_ms, ?), reason = 'gap' WHERE until_ms IS NULL AND id NOT IN present", w.until)
		w.exec("DELETE FROM present")
		if w.until == 0 {
			w.exec("UPDATE archive SET since_ms = ?", now)
		} else { // after a restore on a machine with a wrong clock, the time may have gone back
			w.addGap("", "", min(w.until, now), max(w.until, now), "the archive was away, or the cluster was restored")
		}
	}
}

// newestRow returns the newest row of an address, or zeros if it has none.
func (w *writer) newestRow(address string) (id, from, until int64) {
	w.scanOne([]any{&id, &from, &until}, "SELECT id, from_ms, ifnull(until_ms, 1<<60) FROM leases l "+whereBeganBefore, address, never)
	return id, from, until
}

func (w *writer) endLease(id, at int64, reason string) {
	w.exec("UPDATE leases SET until_ms = max(from_ms, ?), reason = ? WHERE id = ?", at, reason, id)
}

// beginLease returns the id of the open row for the lease of an event. It adds a row, unless the client already has the lease on this line.
//
// A new row begins when the cluster learned of the lease, or in the second of the client's last transaction if that is earlier.
func (w *writer) beginLease(e *adminv1.LeaseEvent) int64 {
	l, from, present := e.GetLease(), e.GetTimeMs(), e.GetKind() == adminv1.LeaseEvent_PRESENT
	id, lastFrom, until := w.newestRow(l.GetAddress())
	if at := max(e.GetLastTransactionMs(), w.lastGapStart); at < from-exactMS && e.GetKind() != adminv1.LeaseEvent_MOVE {
		switch s := w.sources[l.GetSource()]; {
		case present || s == nil || s.proven == s.from || at >= s.proven-exactMS: // no proof says otherwise
		case at < until-exactMS:
			w.addGap("", l.GetAddress(), min(until, from), cmp.Or(e.GetExpiresMs(), never), "the server went back to an old lease of this address")
		default:
			w.addGap("", l.GetAddress(), at, from, "a lease of this address was reported late")
		}
		from = at
	} else if e.GetKind() == adminv1.LeaseEvent_BEGIN {
		from = min(from, at+halfSecond)
	}
	if until == never {
		for r := range w.selectRows("WHERE l.id = ?", id) {
			if sameHolding(r.lease, l) {
				return id
			}
		}
		if present {
			until = w.until
			w.endLease(id, until, "gap")
		} else {
			until = from
			w.endLease(id, until, "new "+cmp.Or(e.GetReason(), "lease"))
		}
	}
	from = max(from, lastFrom, until)
	id, _ = w.exec("INSERT INTO leases VALUES (NULL, ?, ?, NULL, NULL, ?, ?, ?, ?, ?, ?, ?, ?, ?)", l.GetAddress(), from, w.placeID(l),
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

// setPools stores the current pools: it sets an end time for pools that are gone, and adds the new pools. If the pools changed while the
// archive did not run, the time of the change is unknown.
func (w *writer) setPools(pools *adminv1.Pools) {
	gone := map[[2]string]int64{}
	var id int64
	var bounds [2]string
	for range w.scanEach([]any{&id, &bounds[0], &bounds[1]}, "SELECT rowid, first, last FROM pools WHERE until_ms IS NULL") {
		gone[bounds] = id
	}
	for pool := range slices.Chunk(pools.GetBounds(), 2) {
		first, last := pool[0], pool[len(pool)-1]
		if bounds = [2]string{string(first), string(last)}; gone[bounds] == 0 {
			w.exec("INSERT INTO pools VALUES (?, ?, ?, NULL)", first, last, pools.GetTimeMs())
		}
		delete(gone, bounds)
	}
	for _, id := range gone {
		w.exec("UPDATE pools SET until_ms = ? WHERE rowid = ?", w.until-exactMS, id)
	}
}
