package pages

import (
	"context"
	"fmt"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Counter returns a function that says, once the pages are read, why Kea's SQL database may lack leases that Kea has given; empty: it
// does not. It compares the sum of all subnets, and so notices a failover also if no lease is missing that the agent knows.
func (w *PageReader) Counter(ctx context.Context) func(ctx context.Context, listed int) (lacks string) {
	before, err := w.control.Granted(ctx)
	return func(ctx context.Context, listed int) string {
		if err != nil {
			return "the number of Kea's leases is unknown"
		}
		began := time.Now()
		n, granted, err := w.control.Assigned(ctx)
		w.Cost += time.Since(began)
		switch given := granted - before; { // these may have come behind the cursor
		case err != nil:
			return fmt.Sprintf("the number of Kea's leases is unknown: %v", err)
		case int64(listed)+given < n:
			return lacking(n, listed)
		}
		return ""
	}
}

func lacking(counted int64, listed int) string {
	return fmt.Sprintf("Kea counts %s, but lists %d", binding.FormatCount(counted, "lease", "leases"), listed)
}
