package database

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

func TestFindShift(t *testing.T) {
	const hour = 3600
	for offset, want := range map[int64]int64{
		0: 0, -3: 0, -60: 0, -5 * hour: -5 * hour, -5*hour - zoneSlack: -5 * hour, -5*hour - zoneSlack - 1: 0,
		5*hour + 45*60 - 1: 5*hour + 45*60, hour + 7*60: 0, 26 * hour: 26 * hour, -48 * hour: 0,
	} {
		if got := findShift(offset); got != want {
			t.Errorf("offset %d: got %d, want %d", offset, got, want)
		}
	}
}

func TestZone(t *testing.T) {
	const hour, trusted, expired, shifted = 3600, "", "look expired", "off by -5 hours"
	now := time.Now()
	given := func(age int64) witness { return witness{address: netip.IPv6Loopback(), transaction: now.Unix() - age} }
	type step = func(*zone)
	list := func(age int64) step { // of one lease for an hour
		return func(z *zone) { z.noteList(listedTimes{given(age), now.Unix() - age + hour}, now) }
	}
	write := func(w written) step { return func(z *zone) { z.noteWritten(w, now) } }
	give := func(age int64) step { return write(written{rows: 1, lease: given(age)}) }
	answer := func(offset int64, kind string) step { return func(z *zone) { z.noteWitness(offset, kind) } }
	for _, tc := range []struct {
		name  string
		steps []step
		want  string
	}{
		{"an empty table", []step{func(z *zone) { z.noteList(listedTimes{}, now) }}, trusted},
		{"no lease looks expired", []step{list(hour / 2)}, trusted},
		{"a lease looks expired", []step{list(5 * hour)}, expired},
		{"then Kea gives a lease", []step{list(5 * hour), give(1)}, trusted},
		{"an earlier list had a new lease", []step{list(60), list(5 * hour)}, trusted},
		{"Kea confirms the time", []step{list(5 * hour), answer(0, sqllog.PostgreSQL)}, trusted},
		{"Kea has another time", []step{list(5 * hour), answer(-5*hour, sqllog.MySQL)}, shifted},
		{"the lease was renewed meanwhile", []step{list(5 * hour), answer(-100, sqllog.MySQL)}, expired},
		{"a new lease is off", []step{give(0), give(5 * hour)}, shifted},
		{"a new lease is ahead", []step{give(-5*hour - 30*60)}, trusted},
		{"then expired leases have really expired", []step{list(5 * hour), give(-hour)}, trusted},
		{"the row is ahead of Kea's answer", []step{list(5 * hour), answer(hour, sqllog.MySQL)}, trusted},
		{"one Kea is ahead, and one behind", []step{give(5 * hour), give(-hour), give(5 * hour), give(-hour), give(5 * hour), give(-hour)}, shifted},
		{"a copy begins with equal ages", []step{give(905), give(900), give(895), give(300), give(0)}, trusted},
		{"a copy ends with equal ages", []step{give(1000), give(905), give(900), give(895), give(0)}, trusted},
		{"only a new lease ends that doubt", []step{give(5 * hour), give(5 * hour), give(5 * hour), give(1000), give(300)}, shifted},
		{"a copy leaves an earlier doubt", []step{give(5 * hour), give(5 * hour), give(5 * hour), give(0), give(1000), give(0)}, shifted},
		{"and hides no later one", []step{give(1000), give(0), give(5 * hour), give(5 * hour), give(5 * hour), give(0)}, shifted},
		{"a list does not clear that", []step{give(5 * hour), list(60)}, shifted},
		{"the next lease does", []step{give(5 * hour), give(0)}, trusted},
		{"but not if another Kea is off again and again", []step{give(5 * hour), give(0), give(5 * hour), give(5 * hour), give(0)}, shifted},
		{"Kea's answer from MySQL clears it", []step{give(5 * hour), answer(0, sqllog.MySQL)}, trusted},
		{"but not from PostgreSQL", []step{give(5 * hour), answer(0, sqllog.PostgreSQL)}, shifted},
		{"an import has leases of any age", []step{write(written{rows: 2, lease: given(5 * hour)})}, trusted},
		{"a row by hand confirms nothing", []step{list(5 * hour), write(written{rows: 1, lease: given(0), byHand: true})}, expired},
	} {
		var z zone
		for _, s := range tc.steps {
			s(&z)
		}
		if got := z.explain(now, 0); (got == "") != (tc.want == trusted) || !strings.Contains(got, tc.want) {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
}
