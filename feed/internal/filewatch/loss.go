package filewatch

import (
	"slices"
	"time"

	"github.com/leasehold/leasehold/internal/host"
)

// lastingFor is longer than a lease file looks unwritten while its server replaces it.
const lastingFor = 2 * time.Second

// LossWatch notices that a DHCP server has stopped while it did not write its lease file. Its newest leases were only in its memory, so they are
// lost. It must outlive the runs of its source.
type LossWatch struct {
	since   time.Time // since when the file is not written; zero: it is
	lasts   bool      // it has looked unwritten for lastingFor
	sockets []string  // those of the server in that time
}

// IsUnwritten reports whether the server seems to keep new leases only in its memory, and not in its lease file. The server would then lose leases if it
// stopped. IsUnwritten returns true only after this state has lasted for the duration lastingFor.
func (w *LossWatch) IsUnwritten() bool { return w.lasts }

// CheckLost takes whether the lease file looks unwritten now. It returns true, once, if the server that has not written it is gone. Call it at
// each look at the file.
func (w *LossWatch) CheckLost(k *host.Kernel, unwritten, ipv4 bool) bool {
	if w.since.IsZero() && !unwritten {
		return false
	}
	now := k.ServerSockets(ipv4)
	gone := slices.ContainsFunc(w.sockets, func(socket string) bool { return !slices.Contains(now, socket) })
	lost := gone && w.lasts
	switch {
	case !unwritten:
		w.since, w.lasts, now = time.Time{}, false, nil
	case gone || w.since.IsZero():
		w.since, w.lasts = time.Now(), false
	default:
		w.lasts = time.Since(w.since) >= lastingFor
	}
	w.sockets = now
	return lost
}
