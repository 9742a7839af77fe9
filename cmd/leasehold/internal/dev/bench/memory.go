package bench

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// footprint fills the measured cluster up and looks at the memory of each node.
func (m *benchRun) footprint() error {
	if err := m.fill(m.Bindings); err != nil {
		return err
	}
	least, most, err := m.memory()
	if err != nil {
		return err
	}
	per := func(octets int64) float64 { return float64(octets-m.before) / float64(m.Bindings) }
	m.note(row("memory.largest", fmt.Sprintf("memory of a whole node, the largest of three, with %d bindings", m.Bindings), per(most), octetsPerBinding, 0, ""))
	m.note(row("memory.smallest", fmt.Sprintf("memory of a whole node, the smallest of three, with %d bindings", m.Bindings), per(least), octetsPerBinding, 0, ""))
	return nil
}

// memory is, for the benchmark, the resident memory of the smallest and the largest node, in octets.
func (m *benchRun) memory() (least, most int64, err error) {
	for i, n := range m.cluster.Nodes {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID))
		if err != nil {
			return 0, 0, fmt.Errorf("read the memory of %s: %w", n.Name, err)
		}
		_, rest, _ := strings.Cut(string(b), "VmRSS:")
		fields := strings.Fields(rest)
		if len(fields) == 0 {
			return 0, 0, fmt.Errorf("read the memory of %s: no VmRSS", n.Name)
		}
		kib, err := strconv.ParseInt(fields[0], 10, 64)
		if err != nil {
			return 0, 0, fmt.Errorf("read the memory of %s: %w", n.Name, err)
		}
		most = max(most, kib<<10)
		if i == 0 || kib<<10 < least {
			least = kib << 10
		}
	}
	return least, most, nil
}
