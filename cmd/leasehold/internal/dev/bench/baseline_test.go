package bench

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestCompare: a ratio counts as worse in the direction that is bad for it, beyond its noise, and processor time by itself.
func TestCompare(t *testing.T) {
	baseline := []Row{
		row("bindings", "", 2e6, "bindings", 0, ""),
		row("udp", "", 50, "queries/s", 100, "").withProcessorTime(8, 0.1),
		row("tls", "", 50, "messages/s", 100, ""),
		row("latency.p50", "", 2, "ms", 1, ""),
		row("memory.largest", "", 250, "octets a binding", 0, ""),
		row("gone", "", 1, "ms", 1, ""),
	}
	noisyTLS := row("tls", "", 38, "messages/s", 100, "")
	noisyTLS.Noise = 0.3
	for _, c := range []struct {
		name string
		now  Row
		want string
	}{
		{"slower", row("udp", "", 35, "queries/s", 100, ""), "ratio"},
		{"faster", row("udp", "", 90, "queries/s", 100, ""), ""},
		{"a little slower", row("udp", "", 46, "queries/s", 100, ""), ""},
		{"on a machine of half the speed", row("udp", "", 25, "queries/s", 50, "").withProcessorTime(16, 0.2), ""},
		{"more processor time", row("udp", "", 50, "queries/s", 100, "").withProcessorTime(12, 0.1), "processor time"},
		{"slower, while the machine was restless", noisyTLS, ""},
		{"later", row("latency.p50", "", 4, "ms", 1, ""), "ratio"},
		{"sooner", row("latency.p50", "", 1, "ms", 1, ""), ""},
		{"larger", row("memory.largest", "", 300, "octets a binding", 0, ""), "ratio"},
		{"new", row("renewals", "", 1, "bindings/s", 100, ""), ""},
	} {
		worse := Compare([]Row{c.now}, baseline)
		if got := len(worse) > 0; got != (c.want != "") || got && worse[0].What != c.want {
			t.Errorf("%s: %+v, want %q", c.name, worse, c.want)
		}
	}
	if Comparable(2_000_000, baseline) != nil || Comparable(200_000, baseline) == nil {
		t.Error("takes a baseline of another size, or refuses one of its own")
	}
}

// TestMeansOfTurns: a figure has the means of its turns, and no noise, which would widen its limit.
func TestMeansOfTurns(t *testing.T) {
	got := meanRows([][]Row{
		{row("udp", "", 30, "queries/s", 10, "first").withProcessorTime(2, 1), row("size", "", 1, "octets", 0, "")},
		{row("udp", "", 30, "queries/s", 30, "last").withProcessorTime(4, 1), row("size", "", 3, "octets", 0, "")},
	})
	want := []Row{row("udp", "", 30, "queries/s", 20, "last").withProcessorTime(3, 1), row("size", "", 2, "octets", 0, "")}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// TestBothRuns: only figures that are worse in both runs are reported, and parts have the names that --only takes.
func TestBothRuns(t *testing.T) {
	first := []Worse{{Key: "udp.p50", What: "ratio"}, {Key: "udp", What: "ratio"}, {Key: "tls", What: "ratio"}}
	if parts := Parts(first); !slices.Equal(parts, []string{"udp", "tls"}) {
		t.Errorf("parts %q", parts)
	}
	if _, err := chooseParts(Parts(first)); err != nil {
		t.Error(err)
	}
	both := Both(first, []Worse{{Key: "udp", What: "ratio"}, {Key: "tls", What: "processor time"}})
	if len(both) != 1 || both[0].Key != "udp" {
		t.Errorf("%+v", both)
	}
}

var updatePages = flag.Bool("update-pages", false, "write docs/performance/figures.json into the pages and the drawings")

// TestPageHasItsFigures checks that the tables in docs/performance.md and in this package's README match the committed figures.json. It also checks that
// the charts match these figures.
func TestPageHasItsFigures(t *testing.T) {
	const docs = "../../../../../docs"
	rows, err := Read(filepath.Join(docs, "performance", "figures.json"))
	errtest.Must(t, err)
	baseline, err := Read("baseline.json")
	if err == nil {
		err = Comparable(int(findRow(rows, "bindings").Value), baseline)
	}
	errtest.Must(t, err)
	manual, requirements := filepath.Join(docs, "performance.md"), filepath.Join(docs, "requirements.md")
	if *updatePages {
		errtest.Must(t, Plot(filepath.Join(docs, "performance"), rows))
		for _, file := range []string{manual, requirements, "README.md"} {
			errtest.Must(t, FillPage(file, rows))
		}
	}
	for _, file := range []string{manual, "README.md"} {
		page, err := os.ReadFile(file)
		errtest.Must(t, err)
		want, err := fillTables(page, rows)
		errtest.Must(t, err)
		if !bytes.Equal(page, want) {
			t.Errorf("%s has other tables than figures.json: run this test with -args -update-pages", file)
		}
	}
	page, err := os.ReadFile(manual)
	errtest.Must(t, err)
	sizes, err := os.ReadFile(requirements)
	errtest.Must(t, err)
	if table := sizingTable(rows); !strings.Contains(string(sizes), table) {
		t.Errorf("docs/requirements.md lacks the sizes that follow from figures.json:\n%s", table)
	}
	dir := t.TempDir()
	errtest.Must(t, Plot(dir, rows))
	for _, name := range []string{"growth.svg", "subscriptions.svg"} {
		now, err := os.ReadFile(filepath.Join(dir, name))
		errtest.Must(t, err)
		committed, err := os.ReadFile(filepath.Join(docs, "performance", name))
		if err != nil || !bytes.Equal(now, committed) || !strings.Contains(string(page), "(performance/"+name+")") {
			t.Errorf("docs/performance/%s does not show figures.json, or the page does not show it: %v", name, err)
		}
	}
}

// TestAdvice: a cluster that grows by 260 octets a binding gets machines that fit.
func TestAdvice(t *testing.T) {
	rows := []Row{
		row("renewals", "", 1, "bindings/s", 0, "").withProcessorTime(9, 1),
		row("bulk", "", 1, "messages/s", 0, "").withProcessorTime(0.3, 1),
		row("bulk.octets", "", 90, "octets", 0, ""),
		row("relays.last", "", 1, "ms", 0, "").withProcessorTime(600, 1),
		row("latency.p50", "", 0.4, "ms", 0, ""),
	}
	for _, n := range []float64{1e6, 4e6, 1e7} {
		for _, key := range []string{"growth.bindings.memory", "growth.bindings.disk", "growth.bindings.snapshot"} {
			r := row(key, "memory of a node", 50+260*n/1e6, "MB", 0, "")
			r.At = n
			rows = append(rows, r)
		}
	}
	got := Advice(rows)
	for _, want := range []string{
		"|bindings|1 million|4 million|10 million|\n|---|---|---|---|\n|memory of a node, MB|310|1090|2650|\n", "|5 million|4 GB|40 GB|2|1000 Mbit/s|",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	day := []Row{{Key: "day.customers", Value: 500_000}, {Key: "day.node.peak", Value: 465}, {Key: "day.disk", Value: 20}, {Key: "day.hourly", Value: 10}}
	if got, want := Advice(append(day, rows...)), "|5 million|8 GB|40 GB|2|1000 Mbit/s|300 GB|"; !strings.Contains(got, want) {
		t.Errorf("no %q in\n%s", want, got)
	}
	if day[0].Value = 5000; Advice(append(day, rows...)) != Advice(rows) {
		t.Error("advice from a day of few customers")
	}
	if Advice(rows[:5]) != "" {
		t.Error("advice without costs that grow")
	}
}

// TestFormerOutageMarker: a page that has the marker of an older version gets the measured restart of relays there, and no other figure.
func TestFormerOutageMarker(t *testing.T) {
	rows := []Row{row("ingest", "", 1, "bindings/s", 0, ""), row("relays.last", "", 970, "ms", 0, "")}
	page, err := fillTables([]byte("<!-- bench: outage -->\nold\n<!-- bench end -->\n"), rows)
	if err != nil || !bytes.Contains(page, []byte("|970 ms|")) || bytes.Contains(page, []byte("bindings/s")) {
		t.Errorf("%v:\n%s", err, page)
	}
}
