package sender

import "github.com/leasehold/leasehold/feed/kea/internal/record"

// holdReclaimed is Kea's default of hold-reclaimed-time, in seconds: for so long after its expiry Kea keeps a lease that it has reclaimed.
const holdReclaimed = 3600

// expiryTrace finds out from Kea's leases how far its clock can have run ahead while no agent watched it, for feed.ExpiredUntil. Its times are
// seconds since 1970.
type expiryTrace struct {
	reclaimed int64 // the latest expiry of a reclaimed lease: the clock has shown that time
	firstEnd  int64 // the earliest expiry of a lease in force: the clock has not; 0: there is none
	watched   bool  // a resync of this run has ended
}

// note takes rows of Kea, whose clock shows now.
func (t *expiryTrace) note(rows []record.Row, now int64) {
	for i := range rows {
		r := &rows[i]
		t.reclaimed = max(t.reclaimed, r.ExpiredAt(now))
		if at, ends := r.RunsOut(); !t.watched && r.Leased() && ends && (t.firstEnd == 0 || at < t.firstEnd) {
			t.firstEnd = at
		}
	}
}

// take returns the time for the end of a resync. A lease that Kea has reclaimed and then deleted leaves no row, so in the first resync every lease
// may be such a one that runs out long enough before all others.
func (t *expiryTrace) take() int64 {
	until := max(t.reclaimed, t.firstEnd-holdReclaimed)
	*t = expiryTrace{watched: true}
	return until
}
