package database

import (
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// listBatch collects rows of a snapshot. They are parsed without a lock, while the log goes on.
type listBatch struct {
	parser     *record.TableParser
	rows       []record.Row
	unreadable []unreadableRow
}

func newListBatch(family scan.Family) *listBatch {
	return &listBatch{parser: record.NewTableParser(family)}
}

// add adds a row, and returns the size of the batch.
func (b *listBatch) add(values sqllog.Values) int {
	if b.rows == nil {
		b.rows = make([]record.Row, 0, batchRows)
	}
	if r, err := b.parser.Parse(values); err == nil {
		b.rows = append(b.rows, r.Clone())
	} else {
		b.unreadable = append(b.unreadable, newUnreadableRow(b.parser, values, err))
	}
	return len(b.rows) + len(b.unreadable)
}

// listed is what the list of a snapshot has found.
type listed struct {
	oldest     int64  // the oldest transaction, in seconds since 1970; 0 if there is no row
	unreadable uint64 // a hash of the unreadable rows, in any order; 0 if there is none
	times      listedTimes
}

// firstList counts the running leases that each transaction deletes during a session's first list. Only the whole list shows whether that was a
// wipe, so their ends wait for it.
type firstList struct {
	open     *int                // the count of the open transaction
	unlisted map[netip.Addr]*int // the rows that were deleted before they were listed, each with the count of its transaction
	most     int                 // the highest count
	running  int                 // in the snapshot
}

func (f *firstList) noteDeleted(a netip.Addr, known, runs bool) {
	if f.open == nil {
		f.open = new(int)
	}
	if runs {
		f.count(f.open)
	} else if !known && f.unlisted[a] == nil {
		f.unlisted[a] = f.open
	}
}

func (f *firstList) noteRunning(a netip.Addr) {
	if f.running++; f.unlisted[a] != nil {
		f.count(f.unlisted[a])
	}
}

func (f *firstList) count(n *int) {
	*n++
	f.most = max(f.most, *n)
}

func (t *table) beginList() {
	if t.changed, t.listed = map[[16]byte]bool{}, (listed{}); !t.whole {
		t.first = &firstList{unlisted: map[netip.Addr]*int{}}
	}
}

// endList returns a *sqllog.DoubtError if the table was wiped during the first list. Otherwise the next commit has the ends that have waited.
func (t *table) endList() error {
	if f := t.first; f != nil {
		if err := t.checkWipe(f.most, f.running-f.most); err != nil {
			return err // first stays, so no commit sends the ends
		}
	}
	t.changed, t.first, t.whole = nil, nil, true
	return nil
}

// applyList empties a batch of a snapshot that was taken at the time asked, and returns the rows to send.
func (t *table) applyList(b *listBatch, asked time.Time) []record.Row {
	out := b.rows[:0]
	for i := range b.rows {
		r := &b.rows[i]
		if at := r.Transaction(); at > 0 && (t.listed.oldest == 0 || at < t.listed.oldest) {
			t.listed.oldest = at
		}
		if t.first != nil && r.Leased() && leaseOf(r).runsAt(asked) {
			t.first.noteRunning(r.Prefix.Addr())
		}
		deleted, changed := t.changed[r.Prefix.Addr().As16()]
		switch {
		case changed && !deleted:
			if r.Leased() && leaseOf(r).runsAt(asked) && !t.hasLength(r.Prefix) { // the log's row has not taken the place of this prefix
				out = append(out, *leaseOf(r).end(r.Prefix.Addr()))
			}
			continue
		case deleted && r.Leased() && !leaseOf(r).runsAt(asked):
			continue
		case deleted && r.Leased() && t.first != nil:
			t.endOtherLength(r.Prefix.Addr(), r.Prefix.Bits())
			t.deleted[r.Prefix.Addr()] = leaseOf(r)
			continue
		case deleted && r.Leased():
			r = leaseOf(r).end(r.Prefix.Addr())
		case r.Leased():
			t.listed.times.add(r)
		}
		if t.applyRow(r, asked) {
			out = append(out, *r)
		}
	}
	for _, u := range b.unreadable {
		if _, changed := t.changed[u.address.As16()]; !changed {
			t.applyUnreadable(u)
		}
	}
	b.rows, b.unreadable = nil, nil
	record.NewestFirst(out)
	return out
}

// hasLength reports whether the address of p has a lease of that length, or an end of it that waits.
func (t *table) hasLength(p netip.Prefix) bool {
	l, known := t.leases[p.Addr().As16()]
	d, deleted := t.deleted[p.Addr()]
	return known && int(l.bits) == p.Bits() || deleted && int(d.bits) == p.Bits() || t.past.held.ends[p.Addr()].row.Prefix == p
}
