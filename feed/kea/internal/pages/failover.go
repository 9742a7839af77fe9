package pages

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// newestLease detects that an SQL database has lost leases while Kea's pages were read. A failover loses the newest leases, and the pages read before it
// would make the lost leases look ended (see memoryForSQL). So newestLease checks that Kea still has the newest lease read so far. It checks at the end
// of the list, and also before it moves on to a newer lease, because Kea may have given that lease after the loss.
type newestLease struct {
	reader *PageReader
	row    record.Row
	known  bool
}

// read remembers the newest lease of rows, if it is newer than the remembered lease. Before that it calls check, and returns any error from check.
func (n *newestLease) read(ctx context.Context, rows []record.Row) error {
	newest := -1
	for i := range rows {
		if rows[i].Leased() && (newest < 0 || rows[i].Transaction() > rows[newest].Transaction()) {
			newest = i
		}
	}
	if newest < 0 || n.known && rows[newest].Transaction() <= n.row.Transaction() {
		return nil
	}
	if err := n.check(ctx); err != nil {
		return err
	}
	n.row, n.known = rows[newest].Clone(), true
	return nil
}

// check asks Kea for the remembered lease. The error wraps errRestart if Kea no longer has the lease; any other error means that ctx has ended. If the
// client has only released the lease, the pages are read again needlessly.
func (n *newestLease) check(ctx context.Context) error {
	if !n.known {
		return nil
	}
	found := false
	_, err := n.reader.retry(ctx, func() (err error) {
		_, found, _, err = n.reader.control.Lease(ctx, n.row.Prefix.Addr(), n.row.Kind)
		if _, unreadable := errors.AsType[*scan.RecordError](err); unreadable || errors.Is(err, control.ErrUnsupported) {
			found, err = true, nil
		}
		return err
	})
	if ends, some := n.row.RunsOut(); err != nil || found || some && ends <= n.reader.keaTime(time.Now()) {
		return err
	}
	return fmt.Errorf("%w: Kea no longer has %v, the newest lease that it had listed", errRestart, n.row.Prefix)
}

// NewTotalCheck returns a function that says, once the pages are read, why Kea's SQL database may lack leases that Kea has given; empty: it
// does not. It compares the sum of all subnets, and so notices a failover also if no lease is missing that the agent knows.
func (w *PageReader) NewTotalCheck(ctx context.Context) func(ctx context.Context, listed int) (lacks string) {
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
			return fmt.Sprintf("Kea counts %s, but lists %d", binding.FormatCount(n, "lease", "leases"), listed)
		}
		return ""
	}
}
