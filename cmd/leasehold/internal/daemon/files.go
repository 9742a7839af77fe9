package daemon

import (
	"math"
	"syscall"

	"github.com/leasehold/leasehold/internal/connlimit"
)

// OpenFiles returns how many files, sockets included, this process may have open. Go has raised the soft limit to the hard one.
func OpenFiles() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxInt32
	}
	return int(min(limit.Cur, math.MaxInt32))
}

// HTTPLimit returns the connection limit of the port for health and metrics. files is the result of OpenFiles.
func HTTPLimit(files int) connlimit.Limit {
	total := min(max(files/16, 8), 256)
	return connlimit.Limit{Total: total, PerPeer: total / 2}
}
