package bench

import (
	"fmt"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/bench/growth"
)

// Advice returns Markdown tables that follow from costs measured at several sizes: how the costs grow, and which machines nodes need.
// It is empty if rows has no such costs.
func Advice(rows []Row) string {
	if len(growthKeys(rows, "")) == 0 {
		return ""
	}
	tables := []string{growthTable(rows, "bindings"), growthTable(rows, "requestors"), growthTable(rows, "relays"), sizingTable(rows)}
	return "\n" + strings.Join(tables, "\n")
}

// sizingTable returns a Markdown table of the hardware that a node needs for several numbers of customers.
func sizingTable(rows []Row) string {
	memory, _ := series(rows, "growth.bindings.memory")
	disk, _ := series(rows, "growth.bindings.disk")
	snapshot, _ := series(rows, "growth.bindings.snapshot")
	if len(memory) == 0 || len(disk) == 0 || len(snapshot) == 0 {
		return ""
	}
	costs := growth.Costs{Memory: growth.Fit(memory), Disk: growth.Fit(disk), Snapshot: growth.Fit(snapshot),
		Renewal: findRow(rows, "renewals").Processor / benchNodes, Message: findRow(rows, "bulk.octets").Value}
	costs.Day = growth.Day{Customers: findRow(rows, "day.customers").Value, PeakMB: findRow(rows, "day.node.peak").Value,
		WritesGB: findRow(rows, "day.disk").Value + findRow(rows, "day.hourly").Value}
	var b strings.Builder
	b.WriteString("|customers|memory|disk|cores|network|disk writes a day|\n|---|---|---|---|---|---|\n")
	for _, customers := range []float64{100_000, 1_000_000, 5_000_000, 10_000_000} {
		m, writes := costs.Size(customers), "not measured"
		if m.WritesGB > 0 {
			writes = fmt.Sprintf("%g GB", m.WritesGB)
		}
		fmt.Fprintf(&b, "|%s|%g GB|%g GB|%g|%g Mbit/s|%s|\n", formatCount(customers), m.MemoryGB, m.DiskGB, m.Cores, m.NetworkMbit, writes)
	}
	return b.String()
}
