package history

import (
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/archive"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestStatedZoneIsNotOverridden: each zone in each place is read with the right --zone, and never misread with a wrong one.
func TestStatedZoneIsNotOverridden(t *testing.T) {
	wrong := time.FixedZone("+09:00", 9*3600)
	for place, names := range map[string][]string{
		"Europe/Berlin":    {"UTC+1", "GMT+01:00", "utc+1", "UTC +1", "+0100", "+01:00", "CET", "cet", "MEZ", "CET/CEST", "CET (UTC+1)", "Europe/Berlin", "Central European Time"},
		"America/New_York": {"EST", "UTC-5", "UTC−5", "UTC - 5", "-05:00", "America/New_York", "US/Eastern", "Eastern Time", "Eastern Standard Time"},
		"Asia/Kolkata":     {"IST", "UTC+5:30"},
		"UTC":              {"UTC", "gmt"},
	} {
		zone, err := archive.ParseZone(place)
		errtest.Must(t, err)
		at := time.Unix(1795611787, 0).In(zone).Format(time.DateTime)
		for _, name := range names {
			fill := strings.NewReplacer("$", name, "@", at, "&", "192.0.2.1").Replace
			for _, shape := range []string{"ip,Time ($)\n&,@", "ip,port,timestamp_$\n&,1,@", "ip  time [$]\n& @", "# All times are $.\n& @", "Time zone: $\nip,time\n&,@",
				"& @\nTimes in $", "Log of & (times are $)\n& @", "tz,ip,time\n$,&,@", "time,ip,utc_offset\n@,&,$", "time,ip,zone\n@,&,$", `@ ip=& tz="$"`,
				"& @ $", "@ ($) &", "[@][$] &", "@,000 $ &", "ip,time,x\n&,@,$"} {
				if got := readPairs(fill(shape), "", "", wrong); strings.Contains(got, "MISREAD") {
					t.Errorf("%q with a wrong zone: %s", fill(shape), got)
				}
				apart := strings.Contains(shape, "\n") && !strings.HasSuffix(shape, "@,$") // else it is a part of the time, which has fewer forms
				if got := readPairs(fill(shape), "", "", zone); strings.Contains(got, "MISREAD") || apart && !strings.Contains(got, " right") {
					t.Errorf("%q with --zone %s: %s", fill(shape), place, got)
				}
			}
		}
	}
}

func TestWhatStatesAZone(t *testing.T) {
	for text, want := range map[string]string{
		"ip,Time (UTC+2)\n&,@":                              `the heading states the zone "UTC+2", but --zone is UTC`,
		"ip,Time (Berlin)\n&,@":                             `"Berlin"`,
		"# New York time\n& @":                              `line 1 states the zone "New York"`,
		"tz,ip,time\n120,&,@":                               `the line states the zone "120"`,
		"& @\nip,Time (CET)\n&,@":                           `"CET"`,
		"[Wed Nov 25 13:03:07.000000 2026] [client &:4711]": "1 right",
		"ip,Time (UTC+2)\n&,@Z":                             "2 right",
		"time,ip,country,zone,isp\n@,&,EST,trust,HKT":       "2 right",
		"time,ip,sent (CET)\n@,&,2026-11-26 10:00:00 +0100": "2 right",
		"# Das ist der Bericht\n@ ALERT: ET SCAN & -1":      "2 right",
	} {
		if got := readPairs(strings.NewReplacer("@", "2026-11-25 13:03:07", "&", "192.0.2.1").Replace(text), "", "", time.UTC); !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}
