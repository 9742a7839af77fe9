package archive

import (
	"cmp"
	"errors"
	"os"
	"time"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// checkpointEvery is how often the write-ahead log is emptied. The limit is a time and not a size: a small size would slow down a busy
// archive, and a large size would be too large for a quiet one.
const checkpointEvery = 2 * time.Second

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
		d.prepareToWrite()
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
		w.recordEnd(e)
	case adminv1.LeaseEvent_DOUBT:
		w.recordDoubt(e)
	case adminv1.LeaseEvent_UNSEEN:
		w.recordUnseen(e)
	case adminv1.LeaseEvent_PROOF:
		w.recordProof(e)
	case adminv1.LeaseEvent_GAP:
		w.lastGapStart = min(w.until, now)
		w.exec("DELETE FROM present")
	case adminv1.LeaseEvent_GAP_END:
		w.endAbsentLeases()
		if w.until == 0 {
			w.exec("UPDATE archive SET since_ms = ?", now)
		} else { // after a restore on a machine with a wrong clock, the time may have gone back
			w.addGap("", "", min(w.until, now), max(w.until, now), "the archive was away, or the cluster was restored")
		}
	}
}
