package bench

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// hostTime holds the time of all processors since the machine booted, in clock ticks.
type hostTime struct {
	all    int64
	disk   int64 // I/O wait: a processor was idle and waited for the disk
	stolen int64 // CPU steal: this virtual machine had work, but its host ran something else
}

func readHostTime() (hostTime, error) {
	b, err := os.ReadFile("/proc/stat")
	if err != nil {
		return hostTime{}, fmt.Errorf("read the time of the processors: %w", err)
	}
	return parseHostTime(string(b))
}

// parseHostTime parses the first line of /proc/stat (proc_stat(5)). It uses only the first eight numbers, because the later ones are already
// included in the first two.
func parseHostTime(stat string) (h hostTime, err error) {
	line, _, _ := strings.Cut(stat, "\n")
	fields := strings.Fields(line)
	if len(fields) < 9 {
		return hostTime{}, fmt.Errorf("read the time of the processors: %q has too few numbers", line)
	}
	var ticks [8]int64
	for i := range ticks {
		if ticks[i], err = strconv.ParseInt(fields[i+1], 10, 64); err != nil {
			return hostTime{}, fmt.Errorf("read the time of the processors: %w", err)
		}
		h.all += ticks[i]
	}
	h.disk, h.stolen = ticks[4], ticks[7]
	return h, nil
}

// since returns the CPU steal and the I/O wait since an earlier reading, in percent of the processors' time.
func (h hostTime) since(earlier hostTime) (stolen, disk float64) {
	percent := float64(max(1, h.all-earlier.all)) / 100
	return float64(h.stolen-earlier.stolen) / percent, float64(h.disk-earlier.disk) / percent
}
