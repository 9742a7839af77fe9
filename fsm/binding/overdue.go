package binding

// Lifetimes returns the remaining lifetimes of an active entry at the time now, in seconds; 0 if it has run out. An overdue or extended entry (see
// Entry.GraceUntil) has the lifetimes of a lease that was just renewed, but no longer than its grace time.
func (e *Entry) Lifetimes(now Time) (preferred, valid uint32) {
	preferred, valid = Remaining(e.Preferred, e.LastTransaction, now), Remaining(e.Valid, e.LastTransaction, now)
	if (valid == 0 || e.Extended) && now < e.GraceUntil {
		preferred, valid = e.Preferred, uint32(min(Time(e.Valid), (e.GraceUntil-now+999)/1000))
	}
	return min(preferred, valid), valid
}

// Overdue reports whether an active entry has run out at the time now, and is kept because its source may have renewed it.
func (e *Entry) Overdue(now Time) bool {
	return e.State == Active && now < e.GraceUntil && Remaining(e.Valid, e.LastTransaction, now) == 0
}
