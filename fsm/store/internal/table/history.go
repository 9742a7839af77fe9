package table

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// marks holds the changes since the last call of TakeMarks, in order. Only the writer uses it.
type marks struct {
	limit int // how many are kept at most; 0: none is
	made  []binding.Mark
	lost  uint64 // number of the newest change that was dropped
}

// keepMarks is the largest capacity at which the slice marks.made is reused. A larger slice is freed: one changed link can move millions of
// bindings, and that much memory should not stay allocated.
const keepMarks = 1 << 17

// CollectMarks makes the table record each change as a binding.Mark, for TakeMarks.
// See store.Store.CollectMarks for details.
func (t *Table) CollectMarks(limit int) { t.marks = marks{limit: limit} }

// TakeMarks returns the changes since the previous call, in order.
// See store.Store.TakeMarks for details.
func (t *Table) TakeMarks() (made []binding.Mark, lost uint64) {
	m := &t.marks
	made, lost = m.made, m.lost
	m.made, m.lost = m.made[:0], 0
	if cap(made) > keepMarks {
		m.made = nil
	}
	return made, lost
}

// NextChange returns the number for a new change of the client at this place, and records its mark.
func (t *Table) NextChange(place uint64, now binding.Time) uint64 {
	t.Change = max(t.Change, binding.ChangesFrom(now)) + 1
	m := &t.marks
	if m.limit > 0 {
		if len(m.made) == m.limit {
			m.lost, m.made = m.made[m.limit-1].Change, m.made[:0]
		}
		m.made = append(m.made, binding.Mark{Change: t.Change, Place: place})
	}
	return t.Change
}

// ContinueMarks makes a restored table collect changes like the table that it replaces.
func (t *Table) ContinueMarks(old *Table) { t.CollectMarks(old.marks.limit) }

// SetHistory sets how many milliseconds an end is kept.
func (t *Table) SetHistory(h binding.Time) {
	shorter := h < t.History
	t.History, t.clients.History = h, h
	if shorter {
		t.clients.Retime()
	}
}

// Prune removes an end, and with it the history up to its time. It returns false if there is no such entry.
func (t *Table) Prune(key record.EntryKey) bool {
	if !t.Drop(key.Place, key.DUID, &key.Order) {
		return false
	}
	t.HistorySince = max(t.HistorySince, record.ChangeTime(key.Order.Change)+1)
	t.forgotten = max(t.forgotten, key.Order.Change)
	return true
}

func (t *Table) historyAfter() uint64 {
	if t.forgotten != 0 && record.ChangeTime(t.forgotten)+1 == t.HistorySince {
		return t.forgotten
	}
	return min(binding.ChangesFrom(t.HistorySince), t.Change)
}
