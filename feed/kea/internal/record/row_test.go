package record_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// BenchmarkParse parses the lines of the sample of Kea 3.3, all its relay data included.
func BenchmarkParse(b *testing.B) {
	text, err := os.ReadFile(keatest.Testdata("kea-3.3/kea-leases6.csv"))
	errtest.Must(b, err)
	rows := bytes.Split(bytes.TrimSpace(text), []byte{'\n'})
	var p record.Parser
	if p.Columns, err = record.ParseHeader(rows[0]); err != nil {
		b.Fatal(err)
	}
	rows = rows[1:]
	b.SetBytes(int64(len(text) / len(rows)))
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		errtest.Must(b, p.Parse(rows[i%len(rows)]))
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "rows/s")
}

func TestBadFieldCostsItsLine(t *testing.T) {
	long := strings.Repeat("ab:", 130) + "ab"
	for _, tc := range []struct {
		field, value string
		want         error
	}{
		{"address", "", scan.ErrAddress}, {"address", "2001:db8::g", scan.ErrAddress}, {"address", "192.0.2.1", scan.ErrAddress}, {"address", "::", scan.ErrAddress},
		{"address", "fe80::1", scan.ErrAddress}, {"address", "ff02::1", scan.ErrAddress}, {"address", "fe80::1%eth0", scan.ErrAddress}, {"address", "::ffff:192.0.2.1", scan.ErrAddress},
		{"address", "2001:db8:1000::772001:db8:1000::100d", scan.ErrAddress}, {"address", strings.Repeat("1:", 200), scan.ErrAddress},
		{"duid", "", scan.ErrDUID}, {"duid", "00", scan.ErrDUID}, {"duid", "00:00:00", scan.ErrDUID}, {"duid", "0", scan.ErrDUID}, {"duid", "00:1", scan.ErrDUID}, {"duid", "00:01:", scan.ErrDUID},
		{"duid", "00-01:02", scan.ErrDUID}, {"duid", "00:0g", scan.ErrDUID}, {"duid", long, scan.ErrDUID}, {"duid", "00:01:2a2001:db8", scan.ErrDUID},
		{"valid_lifetime", "", scan.ErrNumber}, {"valid_lifetime", "-1", scan.ErrNumber}, {"valid_lifetime", "4294967296", scan.ErrNumber}, {"valid_lifetime", "1e3", scan.ErrNumber},
		{"expire", "", scan.ErrNumber}, {"expire", "9223372036854775808", scan.ErrNumber}, {"expire", "99999999999999999999999", scan.ErrNumber}, {"expire", "7199", scan.ErrNumber},
		{"expire", "9223372036854775807", scan.ErrNumber}, {"expire", "8589934591", scan.ErrNumber}, {"expire", "4294974496", scan.ErrNumber},
		{"subnet_id", "x", scan.ErrNumber}, {"pref_lifetime", " 1", scan.ErrNumber}, {"lease_type", "3", scan.ErrNumber}, {"iaid", "-", scan.ErrNumber}, {"iaid", "-0", scan.ErrNumber}, {"iaid", "-2147483649", scan.ErrNumber}, {"iaid", "4294967296", scan.ErrNumber},
		{"prefix_len", "129", scan.ErrNumber}, {"fqdn_fwd", "2", scan.ErrNumber}, {"fqdn_rev", "true", scan.ErrNumber}, {"state", "5", scan.ErrNumber},
		{"user_context", "{", scan.ErrJSON}, {"user_context", "{}x", scan.ErrJSON}, {"user_context", "[]", scan.ErrJSON}, {"user_context", `{ "ISC": { "relay-info": [ { "hop": 0`, scan.ErrJSON},
		{"user_context", `{"a":1&#x2c}`, scan.ErrJSON}, {"user_context", `{"a":&}`, scan.ErrJSON}, {"user_context", strings.Repeat(`{"a":`, 200), scan.ErrJSON},
	} {
		t.Run(tc.field+"="+tc.value[:min(20, len(tc.value))], func(t *testing.T) {
			good := keatest.SampleRow(map[string]string{"address": "2001:db8::2"})
			bad := keatest.SampleRow(map[string]string{tc.field: tc.value})
			got, totals, reports := keatest.ReadText(t, keatest.SampleHeader+good+bad+good, time.Unix(0, 0))
			if len(got.Leases) != 1 || totals.Rows != 3 || totals.Skipped != 1 || totals.Leases != 1 {
				t.Errorf("%d leases, totals %+v", len(got.Leases), totals)
			}
			if len(reports) != 1 {
				t.Fatalf("reports %v", reports)
			}
			e := reports[0]
			if e.Line != 3 || e.Field != tc.field || e.Kept || !errors.Is(e, tc.want) {
				t.Errorf("report %v (line %d, field %q), want line 3, field %q, %v", e, e.Line, e.Field, tc.field, tc.want)
			}
		})
	}
}

// TestPrefixWithHostBits: what Kea delegates off its boundary is bound as the network that routers make of it, and so is its end.
func TestPrefixWithHostBits(t *testing.T) {
	lease := map[string]string{"address": "2001:db8:1:10::", "lease_type": "2", "prefix_len": "56"}
	other := map[string]string{"address": "2001:db8:2:345::", "lease_type": "2", "prefix_len": "60"}
	text := keatest.SampleHeader + keatest.SampleRow(maps.Clone(lease)) + keatest.SampleRow(other)
	got, _, reports := keatest.ReadText(t, text, time.Unix(0, 0))
	leases := keatest.ByAddress(t, got.Leases)
	if len(leases) != 2 || leases["2001:db8:1::"].GetPrefixLength() != 56 || leases["2001:db8:2:340::"].GetPrefixLength() != 60 || len(reports) > 0 {
		t.Errorf("leases %v, reports %v", leases, reports)
	}
	lease["valid_lifetime"] = "0"
	if got, _, _ := keatest.ReadText(t, text+keatest.SampleRow(lease), time.Unix(0, 0)); len(got.Leases) != 1 {
		t.Errorf("one of the leases has ended: %v", got.Leases)
	}
}

// TestPrefixesOfOneNetwork: two clients whose prefixes are one to routers are named, in whatever order they come.
func TestPrefixesOfOneNetwork(t *testing.T) {
	row := func(address, expire string) string {
		return keatest.SampleRow(map[string]string{"address": address, "lease_type": "2", "prefix_len": "56", "expire": expire})
	}
	const later = "4100000000"
	for text, want := range map[string]int{
		row("2001:db8:1::", later) + row("2001:db8:1:10::", later):       1,
		row("2001:db8:1:10::", later) + row("2001:db8:1::", later):       1,
		row("2001:db8:1:10::", later) + row("2001:db8:1:20::", later):    1,
		row("2001:db8:1:10::", later) + row("2001:db8:1:10::", later):    0,
		row("2001:db8:1:10::", later) + row("2001:db8:1:100::", later):   0,
		row("2001:db8:1:10::", later) + row("2001:db8:1:20::", "100000"): 0,
	} {
		_, _, reports := keatest.ReadText(t, keatest.SampleHeader+text, time.Unix(0, 0))
		if len(reports) != want || want > 0 && (!errors.Is(reports[0], scan.ErrShared) || !reports[0].Kept) {
			t.Errorf("%s: reports %v, want %d", text, reports, want)
		}
		for _, r := range reports {
			if said := r.Outcome() + ": " + r.Err.Error(); !strings.Contains(said, "give one of the two leases another prefix") || !strings.HasSuffix(said, " are both 2001:db8:1::/56") {
				t.Errorf("said %q", said)
			}
		}
	}
}

// TestPrefixesOfOneNetworkInEveryWay: it is said once, however Kea tells of them.
func TestPrefixesOfOneNetworkInEveryWay(t *testing.T) {
	for name, tell := range map[string]func(h *keatest.Hand, r record.Row){
		"a line of the lease file": func(h *keatest.Hand, r record.Row) { h.Say(merge.Journal, input.Changes{Rows: []record.Row{r}}) },
		"a page": func(h *keatest.Hand, r record.Row) {
			h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{r}, Asked: h.Now})
		},
		"a push": func(h *keatest.Hand, r record.Row) { h.Push(r) },
	} {
		var log strings.Builder
		config := keatest.IdleConfig(true, true)
		config.Logger = slog.New(slog.NewTextHandler(&log, nil))
		h := keatest.NewHandOf(t, config)
		for i, prefix := range []string{"2001:db8:1::/56", "2001:db8:1:10::/56", "2001:db8:1::/56", "2001:db8:2::/56"} {
			r := keatest.Numbered(i+1, h.Now.Unix()+int64(i))
			r.Prefix, r.Kind = netip.MustParsePrefix(prefix), binding.PD
			tell(h, r)
		}
		if strings.Count(log.String(), "two leases are for the same prefix") != 1 || !strings.Contains(log.String(), "2001:db8:1::/56 and 2001:db8:1:10::/56 are both 2001:db8:1::/56") {
			t.Errorf("%s: said %q", name, log.String())
		}
	}
}

// TestColumnsOfOtherReleases: Kea goes on with the file of another release when it cannot rotate it.
func TestColumnsOfOtherReleases(t *testing.T) {
	cut := func(line string, n int) string {
		return strings.Join(strings.Split(strings.TrimSpace(line), ",")[:n], ",") + "\n"
	}
	for _, header := range record.KeaWidths {
		for _, width := range record.KeaWidths {
			declined := keatest.SampleRow(map[string]string{"address": "2001:db8::2", "state": "1"})
			text := cut(keatest.SampleHeader, header) + cut(keatest.SampleRow(nil), width) + cut(keatest.SampleRow(map[string]string{"address": "2001:db8::2"}), header) + cut(declined, width)
			got, totals, reports := keatest.ReadText(t, text, time.Unix(0, 0))
			want := 1
			if width < 14 {
				want = 2 // without the state
			}
			if len(got.Leases) != want || len(reports) > 0 {
				t.Errorf("header of %d columns, lines of %d: leases %v, totals %+v, reports %v", header, width, got.Leases, totals, reports)
			}
		}
	}
}

// TestLeaseDump: kea-admin lease-dump writes an IAID as PostgreSQL has it, and the last transaction of an infinite lease.
func TestLeaseDump(t *testing.T) {
	text := keatest.SampleHeader
	for i, iaid := range []string{"-7", "-2147483648", "-1"} {
		text += keatest.SampleRow(map[string]string{"address": fmt.Sprintf("2001:db8::%d", i), "iaid": iaid, "valid_lifetime": "4294967295", "expire": "1767225600",
			"hostname": "r&d", "user_context": `{ "comment": "R&D&#x2c #1" }`})
	}
	got, _, reports := keatest.ReadText(t, text, time.Now())
	leases := keatest.ByAddress(t, got.Leases)
	for address, iaid := range map[string]uint32{"2001:db8::": 4294967289, "2001:db8::1": 2147483648, "2001:db8::2": 4294967295} {
		if l := leases[address]; l.GetIaid() != iaid || l.GetStamp() != 1767225600 || l.GetValid() != 4294967295 {
			t.Errorf("%s is %v, want the IAID %d", address, l, iaid)
		}
	}
	if len(reports) > 0 {
		t.Errorf("reports %v", reports)
	}
}

func TestTornLines(t *testing.T) {
	one, two := keatest.SampleRow(nil), keatest.SampleRow(map[string]string{"address": "2001:db8::2"})
	for name, tc := range map[string]struct {
		text             string
		leases           int
		skipped, partial uint64
		line             int
		want             error
	}{
		"glued":              {one + "2001:db8::77,00:01:00:01:2a" + two, 1, 1, 0, 3, scan.ErrColumns},
		"too few columns":    {one + "2001:db8::77,00:01\n", 1, 1, 0, 3, scan.ErrColumns},
		"too many columns":   {one + strings.TrimSuffix(two, "\n") + ",\n", 1, 1, 0, 3, scan.ErrColumns},
		"partial last":       {one + two[:strings.LastIndex(two, ",")], 1, 0, 1, 3, scan.ErrTorn},
		"partial in address": {one + "2001", 1, 0, 1, 3, scan.ErrTorn},
		"too long":           {one + strings.Repeat("x", 3*scan.MaxLine) + "\n" + two, 2, 1, 0, 3, scan.ErrTooLong},
		"too long, torn":     {one + strings.Repeat("x", 3*scan.MaxLine), 1, 1, 0, 3, scan.ErrTooLong},
	} {
		t.Run(name, func(t *testing.T) {
			got, totals, reports := keatest.ReadText(t, keatest.SampleHeader+tc.text, time.Unix(0, 0))
			if len(got.Leases) != tc.leases || totals.Skipped != tc.skipped || totals.Partial != tc.partial {
				t.Errorf("%d leases, totals %+v", len(got.Leases), totals)
			}
			if len(reports) != 1 || reports[0].Line != tc.line || !errors.Is(reports[0], tc.want) {
				t.Errorf("reports %v, want %v in line %d", reports, tc.want, tc.line)
			}
			if slices.Contains(got.Steps, "end") {
				t.Errorf("%v: what could not be read would be removed", got.Steps)
			}
		})
	}
}

// TestLastLineWithoutEnd: it counts if it has all its columns.
func TestLastLineWithoutEnd(t *testing.T) {
	got, totals, reports := keatest.ReadText(t, keatest.SampleHeader+keatest.SampleRow(nil)+strings.TrimSpace(keatest.SampleRow(map[string]string{"address": "2001:db8::2"})), time.Unix(0, 0))
	if len(got.Leases) != 2 || totals.Rows != 2 || totals.Partial > 0 || len(reports) > 0 || !slices.Contains(got.Steps, "end") {
		t.Errorf("leases %v, steps %v, totals %+v, reports %v", got.Leases, got.Steps, totals, reports)
	}
}

func TestWhatEndsALease(t *testing.T) {
	lease := keatest.SampleRow(nil)
	for name, ending := range map[string]map[string]string{
		"removed":          {"valid_lifetime": "0", "pref_lifetime": "0", "expire": "1795424956"},
		"declined, 2.2":    {"state": "1", "duid": "00", "valid_lifetime": "600"},
		"declined, 3.3":    {"state": "1", "duid": "00:00:00", "valid_lifetime": "600"},
		"reclaimed":        {"state": "2"},
		"released, 3.3":    {"state": "3", "valid_lifetime": "0"},
		"flushed":          {"state": "2", "valid_lifetime": "0", "expire": "0"},
		"registered":       {"state": "4", "valid_lifetime": "2400"},
		"removed, no duid": {"valid_lifetime": "0", "duid": "00:00:00"},
	} {
		t.Run(name, func(t *testing.T) {
			got, totals, reports := keatest.ReadText(t, keatest.SampleHeader+lease+keatest.SampleRow(ending), time.Unix(0, 0))
			if len(got.Leases) != 0 || totals.Ended != 1 || totals.Superseded != 1 || len(reports) > 0 {
				t.Errorf("%d leases, totals %+v, reports %v", len(got.Leases), totals, reports)
			}
			got, _, _ = keatest.ReadText(t, keatest.SampleHeader+lease+keatest.SampleRow(ending)+lease, time.Unix(0, 0))
			if len(got.Leases) != 1 {
				t.Errorf("leased again: %d leases", len(got.Leases))
			}
		})
	}
}

func TestBadLaterLineDoesNotSupersede(t *testing.T) {
	got, _, _ := keatest.ReadText(t, keatest.SampleHeader+keatest.SampleRow(nil)+keatest.SampleRow(map[string]string{"iaid": "x"}), time.Unix(0, 0))
	if len(got.Leases) != 1 || got.Leases[0].GetIaid() != 7 {
		t.Errorf("leases %v", got.Leases)
	}
}

func TestTimes(t *testing.T) {
	const expire, valid = 1795432156, 7200
	infinite := keatest.SampleRow(map[string]string{"address": "2001:db8::f", "valid_lifetime": "4294967295", "expire": "6090391629", "pref_lifetime": "4294967295"})
	text := keatest.SampleHeader + keatest.SampleRow(nil) + infinite
	got, totals, _ := keatest.ReadText(t, text, time.UnixMilli(expire*1000-1))
	if len(got.Leases) != 2 || got.Leases[0].GetAgeMs() != valid*1000-1 || got.Leases[0].GetStamp() != expire-valid {
		t.Errorf("leases %v", got.Leases)
	}
	if l := got.Leases[1]; l.GetStamp() != 6090391629-4294967295 || l.GetValid() != 4294967295 {
		t.Errorf("infinite lease %v", l)
	}
	if totals.Newest != max(expire-valid, 6090391629-4294967295) {
		t.Errorf("newest transaction %d", totals.Newest)
	}
	got, totals, _ = keatest.ReadText(t, text, time.UnixMilli(expire*1000))
	if len(got.Leases) != 1 || totals.Expired != 1 {
		t.Errorf("a lease that has run out is stated: %v, totals %+v", got.Leases, totals)
	}
}

func TestHostNames(t *testing.T) {
	for _, tc := range []struct {
		name, forward, reverse string
		want                   []byte // OPTION_CLIENT_FQDN's value; nil for none
		problem                bool
	}{
		{"", "1", "1", nil, false},
		{"a.example.", "0", "0", []byte("\x04\x01a\x07example\x00"), false},
		{"a.example.", "1", "1", []byte("\x01\x01a\x07example\x00"), false},
		{"a.example.", "0", "1", []byte("\x00\x01a\x07example\x00"), false},
		{"a.example.", "1", "0", []byte("\x01\x01a\x07example\x00"), false}, // only an operator can have written this; N may not stand beside S
		{"host", "1", "1", []byte("\x01\x04host"), false},
		{"h&#x2co", "1", "1", []byte("\x01\x03h,o"), false},
		{"&#xc3&#xa9", "1", "1", []byte("\x01\x02\xc3\xa9"), false},
		{"a..b", "1", "1", nil, true},
		{strings.Repeat("x", 64), "1", "1", nil, true},
		{strings.Repeat("abcdefg.", 40), "1", "1", nil, true},
	} {
		row := keatest.SampleRow(map[string]string{"hostname": tc.name, "fqdn_fwd": tc.forward, "fqdn_rev": tc.reverse})
		got, totals, reports := keatest.ReadText(t, keatest.SampleHeader+row, time.Unix(0, 0))
		if len(got.Leases) != 1 {
			t.Fatalf("%q: no lease", tc.name)
		}
		value, _ := dhcpv6.Options(got.Leases[0].GetOptions()).First(dhcpv6.OptionClientFQDN)
		if diff := cmp.Diff(tc.want, value); diff != "" {
			t.Errorf("%q fwd %s rev %s (-want +got):\n%s", tc.name, tc.forward, tc.reverse, diff)
		}
		if bad := totals.WithoutName == 1 && len(reports) == 1 && reports[0].Kept && reports[0].Field == "hostname"; bad != tc.problem {
			t.Errorf("%q: totals %+v, reports %v", tc.name, totals, reports)
		}
	}
}

func TestHeaders(t *testing.T) {
	row := keatest.SampleRow(nil)
	for name, tc := range map[string]struct {
		text string
		ok   bool
	}{
		"oldest, 12 columns":  {strings.Join(strings.Split(keatest.SampleHeader, ",")[:12], ",") + "\n" + strings.Join(strings.Split(row, ",")[:12], ",") + "\n", true},
		"unknown columns":     {"zzz," + keatest.SampleHeader + "9," + row, true},
		"line ends of others": {strings.ReplaceAll(keatest.SampleHeader+row, "\n", "\r\n"), true},
		"blank lines":         {keatest.SampleHeader + "\n" + row + "\n", true},
		"a column twice":      {"iaid," + keatest.SampleHeader, false},
		"too many columns":    {strings.Repeat("x,", 100) + keatest.SampleHeader, false},
		"too long":            {strings.Repeat("x", 2*scan.MaxLine) + "\n", false},
		"no header":           {row, false},
	} {
		t.Run(name, func(t *testing.T) {
			path := keatest.WriteFile(t, "kea-leases6.csv", tc.text)
			got, _, err := keatest.TryRead(t, kea.Config{Files: []string{path}}, time.Unix(0, 0))
			if tc.ok {
				if err != nil || len(got.Leases) != 1 {
					t.Errorf("error %v, %d leases", err, len(got.Leases))
				}
				return
			}
			var line *scan.LineError
			if !errors.As(err, &line) || line.File != path || line.Line != 1 || len(got.Steps) > 0 {
				t.Errorf("error %v, steps %v", err, got.Steps)
			}
		})
	}
}

func TestColumnsInAnyOrder(t *testing.T) {
	slowtest.Skip(t)
	now := time.Unix(0, 0)
	for _, s := range keatest.Samples {
		plain := keatest.FirstLines(t, filepath.Join(s.Folder, "kea-leases6.csv"), s.Lines)
		want, _ := keatest.Read(t, kea.Config{Files: []string{plain}}, now)
		text, err := os.ReadFile(plain)
		errtest.Must(t, err)
		for turn := range 18 {
			var out strings.Builder
			for line := range strings.Lines(string(text)) {
				fields := strings.Split(strings.TrimSuffix(line, "\n"), ",")
				n := len(fields)
				permuted := make([]string, n)
				for i := range fields {
					permuted[(i*5+turn)%n] = fields[i] // 5 has no common factor with 17 and 18 columns
				}
				fmt.Fprintln(&out, strings.Join(permuted, ","))
			}
			got, totals := keatest.Read(t, kea.Config{Files: []string{keatest.WriteFile(t, "leases.csv", out.String())}}, now)
			if totals.Skipped > 0 {
				t.Fatalf("turn %d: %d skipped", turn, totals.Skipped)
			}
			keatest.DiffLeases(t, keatest.ByAddress(t, want.Leases), keatest.ByAddress(t, got.Leases))
		}
	}
}
