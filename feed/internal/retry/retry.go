package retry

import (
	"context"
	"math/rand/v2"
	"time"
)

// PauseFor waits for d. If ctx ends first, it returns context.Cause(ctx).
func PauseFor(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-t.C:
		return nil
	}
}

// Jittered returns d, randomly shortened by up to a tenth. It is for periodic work.
func Jittered(d time.Duration) time.Duration { return d - rand.N(max(d/10, 1)) }

// Spread returns a random duration between d/2 and d. It is for the pause after a failure that many agents have at the same time.
func Spread(d time.Duration) time.Duration { return d/2 + rand.N(d/2+1) }
