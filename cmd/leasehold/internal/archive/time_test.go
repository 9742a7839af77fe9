package archive

import (
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestParseTime(t *testing.T) {
	want := time.Date(2026, 11, 25, 13, 3, 7, 0, time.UTC)
	other := time.FixedZone("a zone that must not count", 7200)
	for _, text := range []string{"2026-11-25T14:03:07+01:00", "2026-11-25t13:03:07.000z", "2026-11-25 13:03:07 UTC", "2026-11-25 18:33:07+0530", "2026-11-25 08:03:07-05",
		"Date: Wed, 25 Nov 2026 14:03:07 +0100 (CET)", "25 Nov 2026  13:03:07 GMT", "[25/Nov/2026:14:03:07 +0100]", "1795611787", "@1795611787.0",
		"2026-11-25 13:03:07 (UTC)", "2026-11-25 15:03:07 UTC+2", "2026-11-25 14:03:07 UTC +01:00", "2026-11-25 13:03:07 +0000 UTC", "2026/11/25 22:03:07 +0900",
		"Wed Nov 25 13:03:07 UTC 2026", "Wed Nov 25 01:03:07 PM UTC 2026", "2026-11-25 14:03:07 GMT (+0100)", "25.11.2026, 14:03:07 +01:00",
		"Wed Nov 25 2026 14:03:07 GMT+0100 (Central European Standard Time)", "Wed, 25 Nov 2026 10:03:07 -0300 (-03)"} {
		for _, zone := range []*time.Location{nil, other} {
			if got, err := ParseTime(text, zone); err != nil || !got.Equal(want) {
				t.Errorf("%q: %v, %v", text, got, err)
			}
		}
	}
	for text, says := range map[string]string{"2026-11-25T14:03:07": "has no zone", "Wed, 25 Nov 2026 14:03:07 CST": "has no zone", "25/Nov/2026:14:03:07": "has no zone",
		"2026-11-25 14:03:07 GMT (BST)": "has no zone", "2026-11-25 14:03:07 +0100 (+0200)": "want", "11/12/2026 14:03:07 UTC": "want", "2026-11-25 14:03 UTC": "want",
		"2026-11-25": "want", "20261125": "want", "1795611787000": "want", "2026-02-30T14:03:07Z": "want", "0001-01-01T00:00:00Z": "want", "": "want"} {
		if got, err := ParseTime(text, nil); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %v, %v; want an error with %q", text, got, err, says)
		}
	}
}

func TestParseTimeInAZone(t *testing.T) {
	for _, tc := range []struct{ zone, text, want string }{
		{"UTC", "2026-11-25 13:03:07", "2026-11-25T13:03:07Z"},
		{"utc-3", "2026-11-25 10:03:07", "2026-11-25T13:03:07Z"},
		{"Europe/Berlin", "2026-11-25 14:03:07", "2026-11-25T13:03:07Z"},
		{"Europe/Berlin", "2026-07-25 02:03:07 PM", "2026-07-25T12:03:07Z"},
		{"Europe/Berlin", "2026-10-25 02:30:00", "occurs twice"},
		{"Europe/Berlin", "2026-10-25 02:30:00 CEST", "2026-10-25T00:30:00Z"},
		{"Europe/Berlin", "2026-03-29 02:30:00", "does not occur"},
		{"UTC", "2026-11-25 14:03:07 CST", "names another zone"},
	} {
		zone, err := ParseZone(tc.zone)
		errtest.Must(t, err)
		at, err := ParseTime(tc.text, zone)
		got := FormatTime(at.Unix())
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("%q in %s: %s, want %s", tc.text, tc.zone, got, tc.want)
		}
	}
	for _, text := range []string{"", "Local", "CET", "EST", "Etc/GMT+2", "Europe/Nowhere", "+25"} {
		if zone, err := ParseZone(text); err == nil {
			t.Errorf("%q is read as the zone %v", text, zone)
		}
	}
}
