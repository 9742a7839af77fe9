package bench

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
)

// clockTick is the unit of processor time in /proc: USER_HZ, which is 100 on all machines that Go knows.
const clockTick = 10 * time.Millisecond

// processorTime is what a process has used so far, of the user's and the system's (proc_pid_stat(5), fields 14 and 15).
func processorTime(pid int) (time.Duration, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, fmt.Errorf("read processor time: %w", err)
	}
	// The second field is the name of the program in brackets, and may hold anything.
	fields := strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+1:]))
	if len(fields) < 13 {
		return 0, fmt.Errorf("read processor time of process %d: %q", pid, b)
	}
	var ticks int64
	for _, f := range fields[11:13] {
		n, err := strconv.ParseInt(f, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("read processor time of process %d: %w", pid, err)
		}
		ticks += n
	}
	return time.Duration(ticks) * clockTick, nil
}

// meter measures the processor time of nodes of the measured cluster, from its making on.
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

// each is what one of n things has cost the measured nodes, in microseconds of processor time.
func (m *meter) each(n float64) (float64, error) {
	spent, err := m.spent()
	return spent.Seconds() * 1e6 / max(1, n), err
}

// yardstickTable is the memory that yardstick reads: 64 MiB, more than a processor's cache that other programs use too leaves it.
const yardstickTable = 16 << 20

// yardstick is how long one step of a fixed piece of work takes on this machine, in microseconds: a read from anywhere in a large
// table, whose result says where to read next. This is what nodes mostly do, so processor time of different machines can be compared by
// its ratio to this. The quickest of several turns counts: others were interrupted.
func yardstick() float64 {
	table := make([]uint32, yardstickTable)
	for i := range table {
		table[i] = uint32(i) * 2654435761
	}
	const steps = 200_000
	best, at := time.Hour, uint32(1)
	for range 7 {
		begin := time.Now()
		for range steps {
			at = at*1664525 + 1013904223 + table[at%yardstickTable]
		}
		best = min(best, time.Since(begin))
	}
	table[0] = at // so that the compiler keeps the loop
	return best.Seconds() * 1e6 / steps
}
