package bench

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
)

// processorTime returns the user and system time that a process has used so far. It reads the process's clock, because /proc counts only
// whole ticks, and so shows short work as none.
func processorTime(pid int) (time.Duration, error) {
	clock := ^int32(pid)<<3 | 2 // as clock_getcpuclockid(3) makes it on Linux
	var used unix.Timespec
	if err := unix.ClockGettime(clock, &used); err != nil {
		return 0, fmt.Errorf("read processor time of process %d: %w", pid, err)
	}
	return time.Duration(used.Nano()), nil
}

// meter measures the processor time that nodes have used since the meter was created.
type meter struct {
	nodes []*localcluster.Node
	begin time.Duration
}

func newMeter(nodes ...*localcluster.Node) (*meter, error) {
	m := &meter{nodes: nodes}
	spent, err := m.spent()
	m.begin = spent
	return m, err
}

func (m *meter) spent() (time.Duration, error) {
	sum := -m.begin
	for _, n := range m.nodes {
		t, err := processorTime(n.PID)
		if err != nil {
			return 0, err
		}
		sum += t
	}
	return sum, nil
}

// microsPerItem returns the processor time used so far, in microseconds, divided by n.
func (m *meter) microsPerItem(n float64) (float64, error) {
	spent, err := m.spent()
	return spent.Seconds() * 1e6 / max(1, n), err
}

// calibrationEntries is the length of the table that calibrate reads. The table takes 64 MiB, which is too large for a shared processor cache.
const calibrationEntries = 16 << 20

// calibrate returns how long one step of a fixed workload takes on this machine, in microseconds. A step reads a random entry of a large
// table, and the value decides which entry is read next. Nodes mostly do such work, so processor times of different machines can be compared
// as multiples of this step. The fastest of several runs counts, because the others were interrupted.
func calibrate() float64 {
	table := make([]uint32, calibrationEntries)
	for i := range table {
		table[i] = uint32(i) * 2654435761
	}
	const steps = 200_000
	best, at := time.Hour, uint32(1)
	for range 7 {
		begin := time.Now()
		for range steps {
			at = at*1664525 + 1013904223 + table[at%calibrationEntries]
		}
		best = min(best, time.Since(begin))
	}
	table[0] = at // so that the compiler keeps the loop
	return best.Seconds() * 1e6 / steps
}
