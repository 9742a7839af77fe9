package pages

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// Missing reports whether Kea may have given leases that the cluster does not have. Addresses of IPv4 must not count as free then.
func (w *PageReader) Missing() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.missing || w.fault != "" || w.pushes.silent()
}

func (w *PageReader) setMissing(missing bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.missing = missing
}

// grantTimer fires when Kea is to be asked whether it has given leases since the last list: where only lists bring them, and they are of IPv4.
// It is nil otherwise, and once the answer was yes.
func (w *PageReader) grantTimer() <-chan time.Time {
	if w.Config.Control.Family.Get() != scan.IPv4 || w.Config.Pushes != nil && !w.unpushed || w.Missing() || w.granted < 0 {
		return nil
	}
	return time.After(min(w.Config.Poll, control.FastPoll))
}

// lookForGrants notes whether Kea has given leases since the last list began. The next list ends that.
func (w *PageReader) lookForGrants(ctx context.Context) {
	granted, err := w.Config.Control.Granted(ctx)
	w.setMissing(err != nil || granted != w.granted)
}

// noteGrants is called before a list. A Kea that does not tell its statistics is not asked for them again until the next one.
func (w *PageReader) noteGrants(ctx context.Context) {
	if w.Config.Once || w.Config.Control.Family.Get() != scan.IPv4 {
		return
	}
	var err error
	if w.granted, err = w.Config.Control.Granted(ctx); err != nil {
		w.granted = -1
	}
}
