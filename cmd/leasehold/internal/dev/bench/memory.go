package bench

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// measureMemory fills the cluster, and records the lowest and the highest memory per binding among the nodes.
func (m *benchRun) measureMemory() error {
	if err := m.fill(m.Bindings); err != nil {
		return err
	}
	least, most, err := m.residentMemory()
	if err != nil {
		return err
	}
	per := func(octets int64) float64 { return float64(octets-m.emptyMemory) / float64(m.Bindings) }
	m.note(row("memory.largest", fmt.Sprintf("memory of a whole node, the largest of three, with %d bindings", m.Bindings), per(most), octetsPerBinding, 0, ""))
	m.note(row("memory.smallest", fmt.Sprintf("memory of a whole node, the smallest of three, with %d bindings", m.Bindings), per(least), octetsPerBinding, 0, ""))
	return nil
}

// residentMemory returns the lowest and the highest resident memory among the nodes, in octets.
func (m *benchRun) residentMemory() (least, most int64, err error) {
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
