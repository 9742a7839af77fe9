package history

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// readPairs returns for each line of a list its number and "right", if it asks for 192.0.2.1 at 2026-11-25T13:03:07Z, and else what is wrong.
func readPairs(text, addressColumn, timeColumn string, zone *time.Location) string {
	l := readList(text)
	r, err := newPairReader(l, addressColumn, timeColumn, zone)
	if err != nil {
		return err.Error()
	}
	var out []string
	for i := range l.lines {
		result := "right"
		if a, at, err := r.read(&l.lines[i]); err != nil {
			result = err.Error()
		} else if a.String() != "192.0.2.1/32" || at.Unix() != 1795611787 {
			result = fmt.Sprint("MISREAD as ", a, at)
		}
		out = append(out, fmt.Sprint(l.lines[i].number, " ", result))
	}
	return strings.Join(out, "\n")
}

func TestPairsWithAnySeparator(t *testing.T) {
	lines := []string{"192.0.2.1,1795611787", "1795611787\t192.0.2.1", `"192.0.2.1";"Wed, 25 Nov 2026 14:03:07 +0100"`, "192.0.2.1,Wed, 25 Nov 2026 14:03:07 +0100 (CET)",
		"192[.]0[.]2[.]1:4711 [25/Nov/2026:14:03:07 +0100]", "2026-11-25 13:03:07 UTC, 192.0.2.1,", "(192.0.2.1). 1795611787", "192.0.2.1/24 1795611787",
		"[::ffff:192.0.2.1]:80 1795611787", "192.0.2.1 Wed Nov 25 13:03:07 UTC 2026", "192.0.2.1 2026-11-25 14:03:07 GMT (+0100)", "192.0.2.1 2026-11-25 08:03:07 -05",
		"192.0.2.1 2026-11-25T14:03:07,0+01:00"}
	for _, text := range append(lines, strings.Join(lines, "\n"), "ip,time\n"+strings.Join(lines, "\n")) {
		if got, want := readPairs(text, "", "", nil), strings.Count(text, "192"); strings.Count(got, "right") != want || strings.Count(got, "\n") != want-1 {
			t.Errorf("%q:\n%s", text, got)
		}
	}
}

func TestPairsFromATable(t *testing.T) {
	const at = "2026-11-25 13:03:07"
	for name, text := range map[string]string{
		"a ticket":         "ip,time,ticket\n192.0.2.1," + at + ",1234567890",
		"source and other": `"timestamp","protocol","dst_ip","src_ip","src_port"` + "\n" + `"` + at + `","tcp","203.0.113.9","192.0.2.1",40000`,
		"ip and other":     "cc_ip;ip;timestamp;first_seen\n203.0.113.9;192.0.2.1;" + at + ";2026-11-01 00:00:00",
		"a network":        "AS | IP | BGP Prefix | Time\n---|---\n64496 | 192.0.2.1 | 192.0.2.0/24 | " + at,
		"titles":           "Report for 192.0.2.0/24\nMade,2026-11-26 00:00:00\n\n#category|address|timestamp\n# a comment\nbot|192.0.2.1|" + at,
		"three columns":    "Date\tTime\tZone\tSourceIP\n2026-11-25\t14:03:07\t+01\t192.0.2.1",
		"lines in a cell":  "ip,note,time\n192.0.2.1,\"one\ntwo\"," + at,
		"a web server":     `192.0.2.1 - - [25/Nov/2026:14:03:07 +0100] "GET /a,b HTTP/1.1" 404 0 "http://example.org/" "Mozilla/5.0 (X11; Linux) Chrome/140.0.0.0"`,
		"afternoon":        "2026-11-25 1:03:07 PM 192.0.2.1 TCP",
		"no heading":       "64496,192.0.2.1," + at + ",tcp",
	} {
		if got := readPairs(text, "", "", time.UTC); !strings.HasSuffix(got, " right") || strings.Contains(got, "\n") {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestPairsAreNeverGuessed(t *testing.T) {
	const at = "2026-11-25T13:03:07Z"
	for _, tc := range []struct{ text, addressColumn, timeColumn, want string }{
		{"192.0.2.1 2026-11-25 13:03:07", "", "", "with --zone"},
		{"192.0.2.1", "", "", "has no time"},
		{"192.0.2.256," + at + "\n192.0.2.1," + at, "", "", "1 the line has no address\n2 right"},
		{"203.0.113.9,192.0.2.1," + at + "\n203.0.113.9,-," + at + "\n192.0.2.1," + at, "", "", "--address-column\n3 right"},
		{"203.0.113.9,192.0.2.1," + at, "2", "", "1 right"},
		{"a,b,time\n203.0.113.9,192.0.2.1," + at, "", "", "(found: a, b): name it with --address-column"},
		{"a,b,time\n203.0.113.9,192.0.2.1," + at, "B", "", "2 right"},
		{"a,b,time\n203.0.113.9,192.0.2.1," + at, "c", "", `no column "c"`},
		{"ip,attacker,time\n203.0.113.9,192.0.2.1," + at, "", "", "--address-column"},
		{"src_ip,dst_ip,time\n,203.0.113.9," + at, "", "", "--address-column"},
		{"src_ip,dst_ip,time\n192.0.2.1,203.0.113.9," + at + "\nx,203.0.113.9," + at, "", "", "2 right\n3 \"x\" is no address"},
		{"ip,first,last\n192.0.2.1,2026-11-01T00:00:00Z," + at, "", "", "(found: first, last): name it with --time-column"},
		{"ip,first,last\n192.0.2.1,2026-11-01T00:00:00Z," + at, "", "last", "2 right"},
		{"ip,time,ticket\n192.0.2.1,11/12/2026 13:03:07 UTC,1795611787", "", "", "want seconds and a zone"},
		{"src,dst,time\n192.0.2.1,203.0.113.9," + at + "\ndst,src,time\n203.0.113.9,192.0.2.1," + at, "", "", "2 right\n4 a list with other columns begins at line 3"},
		{"ip,time,note\n192.0.2.1," + at + ",\"a\n192.0.2.1," + at + ",b\"", "", "", "2 right\n3 right"},
	} {
		if got := readPairs(tc.text, tc.addressColumn, tc.timeColumn, nil); !strings.Contains(got, tc.want) || strings.Contains(got, "MISREAD") {
			t.Errorf("%q:\n%s\nwant %q", tc.text, got, tc.want)
		}
	}
	for _, text := range []string{"192.0.2.1 2026-11-25 07:03:07 CST", "ip,time,tz\n192.0.2.1,2026-11-25 14:03:07,Europe/Berlin"} {
		if got := readPairs(text, "", "", time.UTC); strings.Contains(got, "right") || strings.Contains(got, "MISREAD") {
			t.Errorf("%q with --zone UTC: %s", text, got)
		}
	}
}
