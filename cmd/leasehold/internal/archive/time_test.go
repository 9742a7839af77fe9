package archive

import (
	"strings"
	"testing"
	"time"
)

func TestParseTime(t *testing.T) {
	want := time.Date(2026, 11, 25, 13, 3, 7, 0, time.UTC)
	for _, text := range []string{"2026-11-25T14:03:07+01:00", "2026-11-25t13:03:07.000z", "2026-11-25 13:03:07 UTC", "2026-11-25 18:33:07+0530", "2026-11-25 08:03:07-05",
		"Date: Wed, 25 Nov 2026 14:03:07 +0100 (CET)", "25 Nov 2026  13:03:07 GMT", "[25/Nov/2026:14:03:07 +0100]", "1795611787", "@1795611787.0"} {
		if got, err := ParseTime(text); err != nil || !got.Equal(want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	for text, says := range map[string]string{"2026-11-25T14:03:07": "has no zone", "Wed, 25 Nov 2026 14:03:07 CST": "has no zone", "25/Nov/2026:14:03:07": "has no zone",
		"2026-11-25": "want", "20261125": "want", "1795611787000": "want", "2026-02-30T14:03:07Z": "want", "0001-01-01T00:00:00Z": "want", "": "want"} {
		if got, err := ParseTime(text); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %v, %v; want an error with %q", text, got, err, says)
		}
	}
}
