package bench

import (
	"fmt"
	"math"
	"os"
	"strings"
	"time"
)

// measureMemory fills the cluster, and records the lowest and the highest memory per binding among the nodes.
func (m *benchRun) measureMemory() error {
	if err := m.fill(m.Bindings); err != nil {
		return err
	}
	least, most, err := m.settledMemory()
	if err != nil {
		return err
	}
	_, peak, err := m.readMemories(memoryPeak)
	if err != nil {
		return err
	}
	per := func(octets int64) float64 { return float64(octets-m.emptyMemory) / float64(m.Bindings) }
	m.note(row("memory.largest", fmt.Sprintf("memory of a whole node, the largest of three, with %d bindings", m.Bindings), per(most), octetsPerBinding, 0, ""))
	m.note(row("memory.smallest", fmt.Sprintf("memory of a whole node, the smallest of three, with %d bindings", m.Bindings), per(least), octetsPerBinding, 0, ""))
	m.note(row("memory.peak", fmt.Sprintf("peak memory of any node, with %d bindings", m.Bindings), per(peak), octetsPerBinding, 0, ""))
	return nil
}

// settledMemory returns the resident memory of the smallest and the largest node, in octets. Each result is the lowest of several readings. The reason is
// that a node needs more memory for a few seconds after a feed, while it counts its leases or writes a snapshot.
func (m *benchRun) settledMemory() (least, most int64, err error) {
	const readings = 15
	least, most = math.MaxInt64, math.MaxInt64
	for range readings {
		if err := wait(m.ctx, m.scaled(time.Second)); err != nil {
			return 0, 0, err
		}
		smallest, largest, err := m.readMemories(memoryNow)
		if err != nil {
			return 0, 0, err
		}
		least, most = min(least, smallest), min(most, largest)
	}
	return least, most, nil
}

// readMemories reads one memory figure of each node, and returns the lowest and the highest value, in octets. The parameter field selects the figure:
// memoryNow or memoryPeak.
func (m *benchRun) readMemories(field string) (least, most int64, err error) {
	for i, n := range m.cluster.Nodes {
		octets, err := readMemory(n.PID, field)
		if err != nil {
			return 0, 0, err
		}
		most = max(most, octets)
		if i == 0 || octets < least {
			least = octets
		}
	}
	return least, most, nil
}

// The fields of /proc/PID/status about resident memory.
const (
	memoryNow  = "VmRSS"
	memoryPeak = "VmHWM"
)

// readMemory returns memoryNow or memoryPeak of a process, in octets.
func readMemory(pid int, field string) (int64, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, fmt.Errorf("read the memory of process %d: %w", pid, err)
	}
	_, rest, _ := strings.Cut(string(b), field+":")
	var kib int64
	if _, err := fmt.Sscan(rest, &kib); err != nil {
		return 0, fmt.Errorf("read %s of process %d: %w", field, pid, err)
	}
	return kib << 10, nil
}
