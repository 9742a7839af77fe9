package bench

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// memoryFolder is the tmpfs for the lease files. On the disk, their writes would count as those of the nodes.
const memoryFolder = "/dev/shm"

// diskWrites returns the octets and requests that the block device of dir has written (Linux, Documentation/block/stat.rst). Unlike
// /proc/PID/io, this includes the journal of the file system.
func diskWrites(dir string) (octets, requests float64, err error) {
	var stat unix.Stat_t
	if err := unix.Stat(dir, &stat); err != nil {
		return 0, 0, fmt.Errorf("find the device of %s: %w", dir, err)
	}
	b, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(uint64(stat.Dev)), unix.Minor(uint64(stat.Dev))))
	if err != nil {
		return 0, 0, fmt.Errorf("--dir has no block device, as on tmpfs: %w", err)
	}
	var other, sectors float64
	if _, err := fmt.Sscan(string(b), &other, &other, &other, &other, &requests, &other, &sectors); err != nil {
		return 0, 0, fmt.Errorf("read the writes of the device of %s: %w", dir, err)
	}
	return sectors * 512, requests, nil
}

// diskMeter measures what one node writes.
type diskMeter struct {
	dir              string
	err              error // why it cannot measure
	octets, requests float64
}

// read returns the writes since the previous call.
func (m *diskMeter) read() (octets, requests float64) {
	before := *m
	m.octets, m.requests, m.err = diskWrites(m.dir)
	m.err = cmp.Or(before.err, m.err)
	return (m.octets - before.octets) / benchNodes, (m.requests - before.requests) / benchNodes
}

func (m *diskMeter) row(key, name string, value float64, unit string) Row {
	if m.err != nil {
		return row(key, dayName+name, 0, "(not measured)", 0, m.err.Error())
	}
	return row(key, dayName+name, value, unit, 0, "a third of all writes of the block device, also those of other programs; the lease files are on tmpfs")
}

// meterDisk returns a function that gives the rows of one node's writes since now. unfit is a reason not to measure them, or nil.
func meterDisk(dir string, unfit error) func() []Row {
	begin, disk := time.Now(), diskMeter{dir: dir, err: unfit}
	disk.read()
	return func() []Row {
		octets, requests := disk.read()
		seconds := time.Since(begin).Seconds()
		return []Row{
			disk.row("day.writes", "write requests of a node", requests/seconds, "a second"),
			disk.row("day.disk", "a node writes", octets/seconds*86400/1e9, "GB a day"),
		}
	}
}

// meterProcesses returns a function that gives the rows of the highest processor time since now, and of the highest memory, among
// processes of one kind.
func meterProcesses(kind string, pids []int) func() ([]Row, error) {
	begin, before, errs := time.Now(), make([]time.Duration, len(pids)), make([]error, len(pids))
	for i, pid := range pids {
		before[i], errs[i] = processorTime(pid)
	}
	return func() ([]Row, error) {
		var busiest time.Duration
		var largest, highest int64
		for i, pid := range pids {
			spent, err := processorTime(pid)
			now, nowErr := readMemory(pid, memoryNow)
			peak, peakErr := readMemory(pid, memoryPeak)
			if err := errors.Join(errs[i], err, nowErr, peakErr); err != nil {
				return nil, fmt.Errorf("measure each %s: %w", kind, err)
			}
			busiest, largest, highest = max(busiest, spent-before[i]), max(largest, now), max(highest, peak)
		}
		return []Row{
			row("day."+kind+".processor", dayName+"the busiest "+kind, 100*busiest.Seconds()/time.Since(begin).Seconds(), "% of a core", 0, ""),
			row("day."+kind+".memory", dayName+"memory of the largest "+kind, float64(largest)/1e6, "MB", 0, ""),
			row("day."+kind+".peak", dayName+"peak memory of any "+kind+", with the first resync", float64(highest)/1e6, "MB", 0, ""),
		}, nil
	}
}
