package bench

import (
	"fmt"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/bench/growth"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// Advice returns Markdown tables that follow from costs measured at several sizes: how the costs grow, which machines nodes need, and how
// long relays wait after a regional outage. It is empty if rows has no such costs.
func Advice(rows []Row) string {
	if len(growthKeys(rows, "")) == 0 {
		return ""
	}
	tables := []string{growthTable(rows, "bindings"), growthTable(rows, "requestors"), growthTable(rows, "relays"), sizingTable(rows), outageTable(rows)}
	return "\n" + strings.Join(tables, "\n")
}

// sizingTable says which machines operators need, by the benchmark's figures.
func sizingTable(rows []Row) string {
	memory, _ := series(rows, "growth.bindings.memory")
	disk, _ := series(rows, "growth.bindings.disk")
	if len(memory) == 0 || len(disk) == 0 {
		return ""
	}
	costs := growth.Costs{Memory: growth.Line(memory), Disk: growth.Line(disk), Renewal: figure(rows, "renewals").Processor / benchNodes, Message: figure(rows, "bulk.octets").Value}
	var b strings.Builder
	b.WriteString("|customers|memory|disk|cores|network|\n|---|---|---|---|---|\n")
	for _, customers := range []float64{100_000, 1_000_000, 5_000_000, 10_000_000} {
		m := costs.Size(customers)
		fmt.Fprintf(&b, "|%s|%g GB|%g GB|%g|%g Mbit/s|\n", size(customers), m.MemoryGB, m.DiskGB, m.Cores, m.NetworkMbit)
	}
	return b.String()
}

// outageTable calculates from the benchmark's figures how long 2,000 relays with 2,500 customers each wait when they restart together.
func outageTable(rows []Row) string {
	const relays, customers, cores = 2000, 2500, 2
	if figure(rows, "relays.last").Key == "" || figure(rows, "bulk").Processor == 0 {
		return ""
	}
	each := figure(rows, "relays.last").Processor + customers*figure(rows, "bulk").Processor
	var b strings.Builder
	b.WriteString("|nodes|`bulk.max_connections: 10`|100|1000|\n|---|---|---|---|\n")
	for _, nodes := range []int{3, 5, 7} {
		fmt.Fprintf(&b, "|%d|", nodes)
		for _, limit := range []int{10, 100, 1000} {
			r := growth.Outage{Relays: relays, Nodes: nodes, Connections: limit, Cores: cores, Work: microseconds(each),
				Least: microseconds(1000 * figure(rows, "latency.p50").Value), Patience: relayPatience()}.Simulate()
			fmt.Fprintf(&b, "%.1f s", r.Last.Seconds())
			if r.GaveUp > 0 {
				fmt.Fprintf(&b, ", %d gave up", r.GaveUp)
			}
			b.WriteString("|")
		}
		b.WriteString("\n")
	}
	return b.String()
}

func microseconds(v float64) time.Duration { return time.Duration(v * float64(time.Microsecond)) }

// relayPatience is how the benchmark's relays try again after a refusal: as requestor.QueryAny does.
func relayPatience() growth.Patience {
	return growth.Patience{Rounds: requestor.DefaultRounds, Pause: requestor.DefaultMinBackoff, Most: requestor.DefaultMaxBackoff}
}
