package bench

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/bench/growth"
)

// pageTable is where a page has a table that is made from the benchmark's figures.
var pageTable = regexp.MustCompile(`(?s)(<!-- bench: (\w+) -->\n).*?(<!-- bench end -->)`)

// FillPage writes tables of the benchmark's figures into a Markdown page, each between "<!-- bench: NAME -->" and "<!-- bench end -->". The
// names are figures, bindings, requestors, relays, sizing and outage.
func FillPage(file string, rows []Row) error {
	page, err := os.ReadFile(file)
	if err != nil {
		return fmt.Errorf("fill page: %w", err)
	}
	filled, err := fillTables(page, rows)
	if err != nil {
		return fmt.Errorf("fill page %s: %w", file, err)
	}
	if err := os.WriteFile(file, filled, 0o644); err != nil {
		return fmt.Errorf("fill page: %w", err)
	}
	return nil
}

func fillTables(page []byte, rows []Row) ([]byte, error) {
	var wrong error
	found := 0
	out := pageTable.ReplaceAllFunc(page, func(b []byte) []byte {
		found++
		part := pageTable.FindSubmatch(b)
		table := ""
		switch name := string(part[2]); name {
		case "figures":
			table = figuresTable(rows)
		case "bindings", "requestors", "relays":
			table = growthTable(rows, name)
		case "sizing":
			table = sizingTable(rows)
		case "outage":
			table = outageTable(rows)
		default:
			wrong = fmt.Errorf("no table %q", name)
		}
		if strings.Count(table, "\n") < 3 {
			table = unmeasured
		}
		return bytes.Join([][]byte{part[1], []byte(table), part[3]}, nil)
	})
	if found == 0 {
		wrong = errors.New("no table begins with <!-- bench: NAME -->")
	}
	return out, wrong
}

// unmeasured replaces a table for which the benchmark has no figures.
const unmeasured = "Not measured here: `leasehold bench --growth` prints it.\n"

// pageLine is a line in the table of figures. It may have several figures of one kind.
type pageLine struct {
	what      string
	keys      []string
	reference string
}

func pageLines() []pageLine {
	return []pageLine{
		{"new bindings into three nodes, acknowledged by a majority", []string{"ingest"}, "Raft alone, 200 octets a binding"},
		{"renewals", []string{"renewals"}, "Raft alone, the same entries"},
		{"new bindings, renewals, in new clusters", []string{"against.ingest", "against.renewals"}, "the build of `--against`"},
		{"changes of a client that has had 16,000 addresses", []string{"addresses"}, "clients with 16 each"},
		{"ready after a planned restart of all nodes, with half of the bindings", []string{"restart"}, "Raft alone has a leader"},
		{"memory of a node", []string{"memory.smallest", "memory.largest"}, ""},
		{"bulk answer, one connection", []string{"bulk"}, "prepared frames of the same size"},
		{"short bulk answers, one after the other", []string{"bulk.short"}, "prepared answers"},
		{"bulk answer inside TLS 1.3", []string{"tls"}, "without TLS"},
		{"bulk answer with one lease: p50, p99", []string{"latency.p50", "latency.p99"}, "loopback echo"},
		{"UDP by address, one node", []string{"udp"}, "UDP echo with the same I/O"},
		{"the same at half that rate: p50, p99", []string{"udp.p50", "udp.p99"}, "the echo at that rate"},
		{"900 relays restart at once: p50, last", []string{"relays.p50", "relays.last"}, "prepared answers"},
		{"100 subscribers, 5,000 changes/s, from acknowledgement to socket: p50, p99, slowest", []string{"subscriptions.p50", "subscriptions.p99", "subscriptions.max"}, "loopback echo"},
		{"2,000 subnets with 200,000 bindings change: processor time of all nodes", []string{"links.subnets"}, "200 subnets"},
		{"a shared network with a million bindings gets a subnet: until all have moved", []string{"links.network"}, ""},
		{"slowest query during these two changes", []string{"links.subnets-wait", "links.network-wait"}, ""},
		{"bulk answer under 14,000 renewals/s", []string{"together.bulk-renewals"}, "without renewals"},
	}
}

// figuresTable shows the benchmark's figures beside their references.
func figuresTable(rows []Row) string {
	var b strings.Builder
	fmt.Fprintf(&b, "|%s bindings|Leasehold|processor time each|reference|\n|---|---|---|---|\n", size(figure(rows, "bindings").Value))
	for _, l := range pageLines() {
		var values, references []string
		first := figure(rows, l.keys[0])
		if first.Key == "" {
			continue // not measured
		}
		for _, key := range l.keys {
			r := figure(rows, key)
			if r.Key == "" {
				values = append(values, "-")
				continue
			}
			values = append(values, number(r.Value))
			if r.Reference != 0 {
				references = append(references, number(r.Reference))
			}
		}
		processor, reference := "", ""
		if first.Processor != 0 {
			processor = number(first.Processor) + " µs"
		}
		if len(references) > 0 {
			reference = strings.Join(references, ", ") + ": " + l.reference
		}
		fmt.Fprintf(&b, "|%s|%s %s|%s|%s|\n", l.what, strings.Join(values, ", "), first.Unit, processor, reference)
	}
	return b.String()
}

// size writes a number of bindings, relays or customers as short as possible without rounding it.
func size(n float64) string {
	switch {
	case n >= 1e6:
		return fmt.Sprintf("%g million", n/1e6)
	case n >= 1e4:
		return fmt.Sprintf("%g,000", n/1e3)
	}
	return fmt.Sprintf("%g", n)
}

// series returns one cost of the benchmark at all sizes at which it was measured.
func series(rows []Row, key string) (points []growth.Point, first Row) {
	for _, r := range rows {
		if r.At != 0 && r.Key == key {
			if len(points) == 0 {
				first = r
			}
			points = append(points, growth.Point{Size: r.At, Cost: r.Value})
		}
	}
	return points, first
}

// growthKeys are the keys of the figures that the benchmark measured at several sizes, by what was counted: bindings, requestors or relays; "" for
// all.
func growthKeys(rows []Row, of string) (keys []string) {
	for _, r := range rows {
		if r.At != 0 && strings.HasPrefix(r.Key, "growth."+of) && !slices.Contains(keys, r.Key) {
			keys = append(keys, r.Key)
		}
	}
	return keys
}

// growthTable shows the figures that the benchmark measured at several sizes, and the form of their growth.
func growthTable(rows []Row, of string) string {
	var b strings.Builder
	for i, key := range growthKeys(rows, of) {
		points, first := series(rows, key)
		var sizes, values []string
		for _, p := range points {
			sizes, values = append(sizes, size(p.Size)), append(values, number(p.Cost))
		}
		if i == 0 {
			fmt.Fprintf(&b, "|%s|%s|form|\n|---|%s---|\n", of, strings.Join(sizes, "|"), strings.Repeat("---|", len(points)))
		}
		fmt.Fprintf(&b, "|%s, %s|%s|%v|\n", first.Name, first.Unit, strings.Join(values, "|"), growth.Fit(points))
	}
	return b.String()
}
