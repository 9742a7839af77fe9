package sender

import (
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// TestHowLongACachedLeaseIsLeftOut checks from which second until which second listCached returns a lease. The lease is granted in second 0, for 600 s.
func TestHowLongACachedLeaseIsLeftOut(t *testing.T) {
	const zero, never = 1_800_000_000, -1000
	text := keaconfig.Plain("test", []byte(`{"Dhcp6": {"cache-threshold": 0.25, "subnet6": [{}]}}`))
	cacheOn := input.Setup{Unstored: keaconfig.FindUnstored(text, keaconfig.ReadDatabase(text), "", true)}
	row := func(state uint8, transaction int64, valid uint32) *record.Row {
		return &record.Row{Prefix: netip.MustParsePrefix("2001:db8::/56"), State: state, Valid: valid, Preferred: valid, Expire: zero + transaction + int64(valid)}
	}
	for name, tc := range map[string]struct {
		// loaded is the second in which Kea loads its leases; 0 means that Kea gives no status. lastAsked is the second of Kea's last status; 0 means that
		// a new status arrives every second.
		loaded, lastAsked int64
		then              *record.Row // a row that arrives in second 610
		turnedOff         bool        // whether the cache is turned off just before that row arrives
		from, until       int64
	}{
		"no status":            {from: 400, until: 1202},
		"loaded before":        {loaded: -100, from: 598, until: 600},
		"loaded since":         {loaded: 300, from: 400, until: 902},
		"loaded again, later":  {loaded: 700, from: 598, until: 1202},
		"Kea does not answer":  {loaded: -100, lastAsked: 200, from: 598, until: 1202},
		"reclaimed":            {then: row(record.StateReclaimed, 0, 600), from: 400, until: 1202},
		"deleted when run out": {then: row(record.StateDefault, 0, 0), from: 400, until: 1202},
		"released":             {then: row(record.StateReleased, 0, 0), from: 400, until: 609},
		"renewed":              {loaded: 300, then: row(record.StateDefault, 610, 6000), from: 400, until: 609},
		"cache turned off":     {then: row(record.StateDefault, 0, 600), turnedOff: true, from: 400, until: 1202},
		"renewed without it":   {then: row(record.StateDefault, 610, 600), turnedOff: true, from: 400, until: 609},
	} {
		var second int64
		at := func(second int64) time.Time { return time.Unix(zero+second, 0) }
		kea := new(control.Control)
		s := New(Config{Kea: keastate.New(keastate.Config{Control: kea, Now: func() time.Time { return at(second) }})})
		s.Kea.NoteSetup(cacheOn)
		s.noteCached(row(record.StateDefault, 0, 600), zero)
		from, until := int64(never), int64(never)
		for ; second < 1500; second++ {
			if loaded := tc.loaded; loaded != 0 && (tc.lastAsked == 0 || second <= tc.lastAsked) {
				if second < loaded {
					loaded = -100
				}
				kea.Last.Store(&control.Health{Process: true, Asked: at(second), Reloaded: control.TimeRangeOf(at(second), at(second), second-loaded)})
			}
			if second == 610 && tc.then != nil {
				if tc.turnedOff {
					s.Kea.NoteSetup(input.Setup{})
				}
				if got, want := s.noteCached(tc.then, zero+second), name == "deleted when run out"; got != want {
					t.Errorf("%s: the row is held back: %v", name, got)
				}
			}
			if len(s.listCached()) > 0 {
				if until = second; from == never {
					from = second
				}
			}
		}
		if from != tc.from || until != tc.until {
			t.Errorf("%s: left out from second %d to %d, want %d to %d", name, from, until, tc.from, tc.until)
		}
	}
}
