package database

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
	"github.com/leasehold/leasehold/fsm/binding"
)

// Kea writes local times without a zone, and the database takes them for times of its own zone. If the two differ, all rows are off by hours, and
// leases in use look expired. Zones differ by a multiple of zoneStep.
const (
	zoneStep  = 15 * 60 // seconds
	zoneMost  = 26 * 3600
	zoneSlack = 10 // seconds between a transaction and its commit, with the difference of the two clocks

	// An old lease that Kea gets from its HA partner may look like a shift by chance, so the next lease ends the doubt. But after this many equal
	// shifts it lasts for lastingFor: of two Keas, only one may have the wrong zone.
	lastingShifts = 3
)

// zone finds out whether the times of the rows are right. They are once Kea has given or reclaimed a lease at the time that its row has, or
// has confirmed that time. Until then, the rows prove nothing if one of them looks expired.
type zone struct {
	confirmed bool
	shift     int64 // by how many seconds the newest lease was off, if it was too early by the difference of two zones; else 0
	repeated  repeatedShift
	// Old leases of other ages show that Kea copies those of its partner. Its next new lease then takes back the shifts since the last.
	copying    bool
	beforeCopy repeatedShift
	late       event // see noteLate
	listedTimes
	asked time.Time // when Kea was last asked for the newest lease
}

// repeatedShift counts equal shifts.
type repeatedShift struct {
	shift, count int64
	until        time.Time // when the lasting doubt ends
}

// witness is a lease that Kea can be asked for.
type witness struct {
	address     netip.Addr
	kind        binding.Kind
	transaction int64
	expiry      int64 // 0: never
}

func witnessOf(r *record.Row) witness {
	w := witness{address: r.Prefix.Addr(), kind: r.Kind, transaction: r.Transaction()}
	if at, ends := r.RunsOut(); ends {
		w.expiry = at
	}
	return w
}

// listedTimes has the times of the leases in a snapshot.
type listedTimes struct {
	newest   witness
	earliest int64 // the first expiry, in seconds since 1970; 0: no lease expires
}

func (t *listedTimes) add(r *record.Row) {
	w := witnessOf(r)
	if t.noteExpiry(w.expiry); w.transaction > t.newest.transaction {
		t.newest = w
	}
}

func (t *listedTimes) noteExpiry(at int64) {
	if at != 0 && (t.earliest == 0 || at < t.earliest) {
		t.earliest = at
	}
}

func abs(n int64) int64 { return max(n, -n) }

// findShift returns an offset, rounded, if it is the difference of two zones, and otherwise 0.
func findShift(offset int64) int64 {
	shift := int64((time.Duration(offset) * time.Second).Round(zoneStep*time.Second) / time.Second)
	if abs(offset) > zoneMost || abs(offset-shift) > zoneSlack {
		return 0
	}
	return shift
}

// noteList takes the times of a snapshot. If its newest lease is from the last minutes, no zone makes the leases look older.
func (z *zone) noteList(t listedTimes, now time.Time) {
	z.confirmed = z.confirmed || abs(t.newest.transaction-now.Unix()) < zoneStep/2
	if z.earliest = t.earliest; z.shift == 0 {
		z.newest = t.newest
	}
}

// noteWritten takes a transaction that has written a lease. Kea writes one lease in each. Other programs may write leases of any age.
func (z *zone) noteWritten(w written, committed time.Time) {
	if z.noteExpiry(w.lease.expiry); w.rows > 1 || w.byHand {
		return
	}
	if z.shift == 0 {
		z.asked = time.Time{}
	}
	offset, r := w.lease.transaction-committed.Unix(), &z.repeated
	z.shift, z.newest = findShift(offset), w.lease
	if abs(offset) <= zoneSlack {
		if z.copying {
			*r = z.beforeCopy
		}
		z.copying, z.beforeCopy = false, *r
	} else if z.shift == 0 {
		z.copying = true
	}
	switch {
	case abs(offset) < zoneStep/2:
		z.confirmed = true
	case z.shift > 0:
		z.noteLate(z.shift)
		z.shift = 0
	case z.shift == 0:
		r.count = 0
	case z.shift != r.shift && time.Now().After(r.until):
		r.shift, r.count = z.shift, 1
	case z.shift == r.shift:
		if r.count++; r.count >= lastingShifts {
			r.until = time.Now().Add(lastingFor)
		}
	}
}

// noteLate takes a shift into the future, as in the hour that comes twice in autumn. That makes no lease look expired, so the rows still prove.
func (z *zone) noteLate(shift int64) {
	z.confirmed = true
	z.late = event{describeShift(shift, "leases may end late"), time.Now().Add(lastingFor)}
}

func describeShift(shift int64, result string) string {
	return fmt.Sprintf("the times of new leases are off by %+.4g hours in Kea's database, so %s: "+
		"give each Kea and the database server the same time zone, best UTC, which has no summer time", float64(shift)/3600, result)
}

// noteWitness takes by how many seconds the row of the newest lease differs from Kea's answer. From PostgreSQL, Kea reads the times as the agent
// does. So its answer cannot clear a shift.
func (z *zone) noteWitness(offset int64, kind string) {
	if shift := findShift(offset); shift > 0 {
		z.noteLate(shift)
	} else if shift < 0 {
		z.shift = shift
	} else if offset == 0 {
		if z.confirmed = true; kind == sqllog.MySQL {
			z.shift = 0
		}
	}
}

// explain returns why the times are in doubt, or "". patience is how long an expired lease may wait for Kea without a word.
func (z *zone) explain(now time.Time, patience time.Duration) string {
	shift := z.shift
	if now.Before(z.repeated.until) {
		shift = z.repeated.shift
	}
	switch {
	case shift != 0:
		return describeShift(shift, "nothing is proven")
	case !z.confirmed && z.earliest != 0 && z.earliest <= now.Add(-patience).Unix():
		return "leases in Kea's database look expired, but Kea may write them in another time zone, so nothing is proven until it gives a lease: " +
			"with control and the hook lease_cmds, the agent asks Kea at once"
	}
	return ""
}
