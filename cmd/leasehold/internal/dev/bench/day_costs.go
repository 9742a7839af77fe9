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

// meterDisk returns a function that gives the rows of one node's writes since now. unfit is a reason not to measure them, or nil.
func meterDisk(dir string, unfit error) func() []Row {
	begin := time.Now()
	octets, requests, first := diskWrites(dir)
	return func() []Row {
		octetsNow, requestsNow, err := diskWrites(dir)
		const method = "a third of all writes of the block device, also those of other programs; the lease files are on tmpfs"
		seconds := time.Since(begin).Seconds() * benchNodes
		rows := []Row{
			row("day.disk", dayName+"a node writes", (octetsNow-octets)/seconds*86400/1e9, "GB a day", 0, method),
			row("day.writes", dayName+"write requests of a node", (requestsNow-requests)/seconds, "a second", 0, method),
		}
		if err := cmp.Or(unfit, first, err); err != nil {
			for i, r := range rows {
				rows[i] = row(r.Key, r.Name, 0, "(not measured)", 0, err.Error())
			}
		}
		return rows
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
