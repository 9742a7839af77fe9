package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/internal/typed"
)

const (
	day       = 24 * time.Hour
	purgeStep = 4096 // how many rows purge checks in one transaction
)

// parseKeep parses --keep: a number of days such as 180d, or a Go duration.
func parseKeep(s string) (time.Duration, error) {
	keep, err := typed.Duration(s)
	if err != nil || keep < time.Second || strings.Trim(s, "0123456789") == "m" { // 6m may be meant as months, and would delete almost everything
		return 0, fmt.Errorf("--keep %q: want days or hours, such as 180d or 48h; write minutes as 30m0s", s)
	}
	return keep, nil
}

// purge looks at the next purgeStep rows after the given id, and deletes those that ended before cutoff. It returns the id to continue
// after, or 0 when it has finished.
func (w *writer) purge(cutoff, after int64) (next int64, err error) {
	err = w.transaction(func() {
		w.scanOne([]any{&next}, "SELECT ifnull(max(id), 0) FROM (SELECT id FROM leases WHERE id > ? ORDER BY id LIMIT ?)", after, purgeStep)
		old := slices.Collect(w.selectRows("WHERE l.id > ? AND l.id <= ? AND until_ms < ?", after, next, cutoff))
		for _, r := range old {
			w.deleteRow(r)
		}
		w.exec("UPDATE archive SET since_ms = max(since_ms, ?), deleted = deleted + ?", cutoff, len(old))
		if next == 0 {
			for _, table := range []string{"gaps", "pools", "scopes", "sources"} {
				w.exec("DELETE FROM "+table+" WHERE until_ms < ?", cutoff)
			}
		}
	})
	return next, err
}

// errReaderOpen means that SQLite must keep the old pages of the file, because another program still reads them.
var errReaderOpen = errors.New("another program has an open transaction on the file")

// compact removes the remains of deleted rows. SQLite overwrites a deleted row, but older copies stay in the write-ahead log, and in pages
// from which the row was once moved. Only VACUUM clears those pages. The argument every is the minimum time between two runs of VACUUM.
func (w *writer) compact(ctx context.Context, now int64, every time.Duration) error {
	if w.scanOne([]any{new(int)}, "SELECT 1 FROM archive WHERE deleted > 0 AND compacted_ms <= ?", now-every.Milliseconds()) {
		clear(w.places)
		w.exec("DELETE FROM places WHERE id NOT IN (SELECT place FROM leases)")
		if w.err == nil {
			_, w.err = w.db.ExecContext(ctx, "VACUUM") // it may take minutes
		}
		w.exec("UPDATE archive SET deleted = 0, compacted_ms = ?", now)
	}
	err := w.takeError()
	var busy bool
	if w.scanOne([]any{&busy, new(int), new(int)}, "PRAGMA main.wal_checkpoint(truncate)"); busy {
		return cmp.Or(err, errReaderOpen)
	}
	return cmp.Or(err, w.takeError())
}
