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
)

// zone finds out whether the times of the rows are right. They are once Kea has given or reclaimed a lease at the time that its row has, or
// has confirmed that time. Until then, the rows prove nothing if one of them looks expired.
type zone struct {
	confirmed bool
	shift     int64 // by how many seconds the newest lease was off, if that is the difference of two zones; else 0
	listedTimes
	asked time.Time // when Kea was last asked for the newest lease
}

// witness is a lease that Kea can be asked for.
type witness struct {
	address     netip.Addr
	kind        binding.Kind
	transaction int64
}

func witnessOf(r *record.Row) witness { return witness{r.Prefix.Addr(), r.Kind, r.Transaction()} }

// listedTimes has the times of the leases in a snapshot.
type listedTimes struct {
	newest   witness
	earliest int64 // the first expiry, in seconds since 1970; 0: no lease expires
}

func (t *listedTimes) add(r *record.Row) {
	if r.Transaction() > t.newest.transaction {
		t.newest = witnessOf(r)
	}
	if at, ends := r.RunsOut(); ends && (t.earliest == 0 || at < t.earliest) {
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

// noteList takes the times of a snapshot. A zone that makes leases look older leaves none that is new.
func (z *zone) noteList(t listedTimes, now time.Time) {
	z.confirmed = z.confirmed || abs(t.newest.transaction-now.Unix()) < zoneStep/2
	if z.earliest = t.earliest; z.shift == 0 {
		z.newest = t.newest
	}
}

// noteWritten takes a transaction that has written a lease. Kea writes one lease in each. Other programs may write leases of any age.
func (z *zone) noteWritten(w written, committed time.Time) {
	offset := w.lease.transaction - committed.Unix()
	if w.rows == 1 && !w.byHand {
		if z.shift == 0 {
			z.asked = time.Time{}
		}
		z.shift, z.newest = findShift(offset), w.lease
		z.confirmed = z.confirmed || abs(offset) < zoneStep/2
	}
}

// noteWitness takes by how many seconds the row of the newest lease differs from Kea's answer. From PostgreSQL, Kea reads the times as the agent
// does. So its answer cannot clear a shift.
func (z *zone) noteWitness(offset int64, kind string) {
	if shift := findShift(offset); shift != 0 {
		z.shift = shift
	} else if offset == 0 {
		if z.confirmed = true; kind == sqllog.MySQL {
			z.shift = 0
		}
	}
}

// explain returns why the times are in doubt, or "". patience is how long an expired lease may wait for Kea without a word.
func (z *zone) explain(now time.Time, patience time.Duration) string {
	switch {
	case z.shift != 0:
		return fmt.Sprintf("the time of Kea's newest lease is off by %+.4g hours in its database, so nothing is proven: "+
			"give Kea and the database server the same time zone, best UTC", float64(z.shift)/3600)
	case !z.confirmed && z.earliest != 0 && z.earliest <= now.Add(-patience).Unix():
		return "leases in Kea's database look expired, but Kea may write them in another time zone, so nothing is proven until it gives a lease: " +
			"with control and the hook lease_cmds, the agent asks Kea at once"
	}
	return ""
}
