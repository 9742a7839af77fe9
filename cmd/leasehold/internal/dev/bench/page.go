package bench

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/bench/growth"
)

// pageTable matches a generated table in a Markdown page, with its two markers.
var pageTable = regexp.MustCompile(`(?s)(<!-- bench: (\w+) -->\n).*?(<!-- bench end -->)`)

// FillPage writes tables of the benchmark's figures into a Markdown page, each between "<!-- bench: NAME -->" and "<!-- bench end -->". The
// names are servers, figures, day, bindings, requestors, relays and sizing. The former name outage gives the measured restart of relays.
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
		case "servers":
			table = serversTable(rows)
		case "figures":
			table = figuresTable(rows, "")
		case "bindings", "requestors", "relays":
			table = growthTable(rows, name)
		case "day":
			table = dayTable(rows)
		case "sizing":
			table = sizingTable(rows)
		case "outage":
			table = figuresTable(rows, "relays.")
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

// unmeasured is the text that replaces a table for which the benchmark has no results.
const unmeasured = "Not measured here: `leasehold bench --growth` prints it.\n"

// pageLine describes one line of the Markdown table of results: the key of the result, its label, and the label of its reference.
// Where the reference depends on the flags, its label is empty, and the note of the result names it.
type pageLine struct{ key, what, reference string }

func pageLines() []pageLine {
	return []pageLine{
		{"ingest", "new bindings into three nodes, acknowledged by a majority", "Raft alone, 200 octets a binding"},
		{"renewals", "renewals", "Raft alone, the same entries"},
		{"against.ingest", "new bindings, in a new cluster", "the build of `--against`"},
		{"against.renewals", "renewals, in a new cluster", "the build of `--against`"},
		{"against.ingest.processor", "processor time of a new binding", "the build of `--against`"},
		{"against.renewals.processor", "processor time of a renewal", "the build of `--against`"},
		{"against.memory", "memory of the largest node, in a new cluster", "the build of `--against`"},
		{"kea-file", "Kea's lease file with half of the bindings, until all are acknowledged", ""},
		{"addresses", "changes of a client that has had 16,000 addresses", "clients with 16 each"},
		{"restart", "ready after a planned restart of all nodes, with half of the bindings", "Raft alone has a leader"},
		{"memory.smallest", "memory of the smallest node", ""},
		{"memory.largest", "memory of the largest node", ""},
		{"ipv4.memory", "memory of the largest node, DHCPv4 with option 82", ""},
		{"bulk", "bulk answer, one connection", "prepared frames of the same size"},
		{"bulk.short", "short bulk answers, one after the other", "prepared answers"},
		{"tls", "bulk answer inside TLS 1.3", "without TLS"},
		{"latency.p50", "bulk answer with one lease, p50", "loopback echo"},
		{"latency.p99", "bulk answer with one lease, p99", "loopback echo"},
		{"udp", "UDP by address, one node", "UDP echo with the same I/O"},
		{"udp.p50", "UDP at half that rate, p50", "the echo at that rate"},
		{"udp.p99", "UDP at half that rate, p99", "the echo at that rate"},
		{"relays.p50", "900 relays restart at once, p50", "prepared answers"},
		{"relays.last", "900 relays restart at once, until the last has its answer", "prepared answers"},
		{"crowd.last", "the last of 900 relays that restart at once, in a cluster of their own", "the build of `--against`"},
		{"subscriptions.p50", "100 subscribers, 5,000 changes/s, from acknowledgement to socket, p50", "loopback echo"},
		{"subscriptions.p99", "the same, p99", "loopback echo"},
		{"subscriptions.max", "the same, slowest", "loopback echo"},
		{"links.subnets", "2,000 subnets with 200,000 bindings change: processor time of all nodes", "200 subnets"},
		{"links.subnets-wait", "slowest query while these subnets change", ""},
		{"links.network", "a shared network with a million bindings gets a subnet: until all have moved", ""},
		{"links.network-wait", "slowest query while these bindings move", ""},
		{"together.bulk-renewals", "bulk answer under 14,000 renewals/s", "without renewals"},
		{"find.mac", "`leasehold find` by MAC address, which reads all leases", "by address"},
		{"find.udp.p99", "UDP, p99, while the node searches without a pause", "without searches"},
		{"count.p99", "UDP at a fifth of the highest rate, p99, while the node counts its leases", "without a count"},
		{"count.took", "such a count", "the build of `--against`"},
		{"policy.add", "a relay is added to a policy with 20,000, until all nodes obey", "an empty policy"},
		{"ui.p50", "the overview of the web UI with 2,000 relays, p50", "its style sheet"},
		{"ui.tabs", "seven tabs that fetch it once a second, at the busiest node", "what it takes anyway"},
		{"failover.killed", "leader killed, until both followers have answered", ""},
		{"failover.frozen", "leader frozen, until both followers have answered", "the same"},
		{"failover.udp", "leader killed: unanswered of 4,800 queries over UDP", "the same"},
		{"rest.leader", "the leader at rest, with a fifth of the bindings", "the build of `--against`"},
		{"rest.follower", "a follower at rest", "the build of `--against`"},
	}
}

// serversTable returns a Markdown table of the results that have a real DHCP server as their reference.
func serversTable(rows []Row) string {
	var b strings.Builder
	fmt.Fprintf(&b, "|%s DHCPv4 leases|Leasehold|the DHCP server itself|times as fast|\n|---|---|---|---|\n", formatCount(min(comparedLeases, findRow(rows, "bindings").Value)))
	for _, l := range []pageLine{{"ipv4.bulk", "bulk answer by relay-id, one connection", "Kea 3"}, {"ipv4.udp", "UDP by address, one socket", "ISC dhcpd"}} {
		if r := findRow(rows, l.key); r.Reference != 0 {
			fmt.Fprintf(&b, "|%s|%s %s|%s: %s|%s|\n", l.what, formatNumber(r.Value), r.Unit, formatNumber(r.Reference), l.reference, formatNumber(r.Ratio))
		}
	}
	return b.String()
}

// figuresTable returns a Markdown table of the results whose keys begin with prefix. Each result stands beside its reference.
func figuresTable(rows []Row, prefix string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "|%s bindings|Leasehold|processor time each|reference|\n|---|---|---|---|\n", formatCount(findRow(rows, "bindings").Value))
	for _, l := range pageLines() {
		r := findRow(rows, l.key)
		if r.Key == "" || !strings.HasPrefix(r.Key, prefix) {
			continue
		}
		processor, reference := "", ""
		if r.Processor != 0 {
			processor = formatNumber(r.Processor) + " µs"
		}
		if r.Reference != 0 {
			reference = formatNumber(r.Reference) + ": " + cmp.Or(l.reference, r.Note)
		}
		fmt.Fprintf(&b, "|%s|%s %s|%s|%s|\n", l.what, formatNumber(r.Value), r.Unit, processor, reference)
	}
	return b.String()
}

// dayTable returns a Markdown table of the ordinary day. It names its own size, so its figures may come from another run than the others.
func dayTable(rows []Row) string {
	var b strings.Builder
	fmt.Fprintf(&b, "|%s customers|Leasehold|\n|---|---|\n", formatCount(findRow(rows, "day.customers").Value))
	for _, r := range rows {
		if what, ok := strings.CutPrefix(r.Name, dayName); ok && r.Key != "day.customers" {
			fmt.Fprintf(&b, "|%s|%s %s|\n", what, formatNumber(r.Value), r.Unit)
		}
	}
	return b.String()
}

// formatCount formats a number of bindings, relays or customers as briefly as possible, without rounding it.
func formatCount(n float64) string {
	switch {
	case n >= 1e6:
		return fmt.Sprintf("%g million", n/1e6)
	case n >= 1e4:
		return fmt.Sprintf("%g,000", n/1e3)
	}
	return fmt.Sprintf("%g", n)
}

// series returns the measured points (size and cost) of the --growth result with this key. It also returns the first row with this key.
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

// growthKeys returns the keys of the results of --growth. The argument of selects the quantity that was varied: "bindings", "requestors", "relays",
// or "" for all.
func growthKeys(rows []Row, of string) (keys []string) {
	for _, r := range rows {
		if r.At != 0 && strings.HasPrefix(r.Key, "growth."+of) && !slices.Contains(keys, r.Key) {
			keys = append(keys, r.Key)
		}
	}
	return keys
}

// growthTable returns a Markdown table of the results of --growth for one quantity: "bindings", "requestors" or "relays".
func growthTable(rows []Row, of string) string {
	var b strings.Builder
	for i, key := range growthKeys(rows, of) {
		points, first := series(rows, key)
		var sizes, values []string
		for _, p := range points {
			sizes, values = append(sizes, formatCount(p.Size)), append(values, formatNumber(p.Cost))
		}
		if i == 0 {
			fmt.Fprintf(&b, "|%s|%s|\n|---|%s\n", of, strings.Join(sizes, "|"), strings.Repeat("---|", len(points)))
		}
		fmt.Fprintf(&b, "|%s, %s|%s|\n", first.Name, first.Unit, strings.Join(values, "|"))
	}
	return b.String()
}
