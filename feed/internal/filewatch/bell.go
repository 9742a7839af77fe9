package filewatch

import (
	"context"
	"log/slog"
	"time"

	"github.com/leasehold/leasehold/feed/internal/doorbell"
	"github.com/leasehold/leasehold/internal/host"
)

// Bell wakes a source when its file may have changed. The methods are those of doorbell.Bell.
type Bell interface {
	Wait(ctx context.Context, ring <-chan struct{}, most time.Duration) (doorbell.Wakeup, error)
	Close() error
}

// NewBell returns a Bell for the file at path on the machine h.
func NewBell(h *host.Host, path string, log *slog.Logger) Bell {
	if h == nil {
		return doorbell.New(path, log)
	}
	changed, stop := h.Watch(path)
	return hostBell{changed, stop}
}

// hostBell gets its notifications from host.Host.Watch.
type hostBell struct {
	changed <-chan struct{}
	stop    func()
}

func (b hostBell) Wait(ctx context.Context, ring <-chan struct{}, most time.Duration) (doorbell.Wakeup, error) {
	select {
	case <-ctx.Done():
		return doorbell.Late, context.Cause(ctx)
	case <-ring:
		return doorbell.Rung, nil
	case <-b.changed:
		return doorbell.Changed, nil
	case <-time.After(most):
		return doorbell.Late, nil
	}
}

func (b hostBell) Close() error {
	b.stop()
	return nil
}
