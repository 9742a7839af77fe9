package pages

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// maxRereads limits how often the same leases are read again. Without a limit, a client that renews every few seconds would cause endless reads.
const maxRereads = 5

// secondRead corrects outdated leases that a list has sent to the cluster, if Kea has an HA partner. The partner's agent sends a change at once. A page
// that Kea built before it learned of the change may reach the cluster later, and overwrite the change. Only the next resync would repair that.
//
// So secondRead waits until the cluster has the list, and Kea has its partner's changes up to then. It reads all leases again, and sends those that
// differ. The corrections may be outdated in the same way, so it then asks for these leases one by one, until none differs.
type secondRead struct {
	*PageReader
	sent sentLeases // leases that may have been out of date when the cluster got them
	sql  bool       // Kea's database may lack leases: see input.Begin
	send input.Send
}

func (r *secondRead) run(ctx context.Context) error {
	reread := r.rereadAll
	for n := 0; n == 0 || n <= maxRereads && len(r.sent) > 0; n, reread = n+1, r.rereadEach {
		if err := r.awaitPartner(ctx); err != nil {
			return err
		}
		if err := reread(ctx); err != nil {
			return err
		}
	}
	return nil
}

// awaitPartner waits until the cluster has all that was sent, and Kea has its partner's changes up to then. The error wraps errRestart if Kea's state
// has changed, or if the cluster took so long that very many leases have changed.
func (r *secondRead) awaitPartner(ctx context.Context) error {
	began := time.Now()
	receipt := make(input.ReceiptRequest, 1)
	if err := r.send(ctx, receipt); err != nil {
		return err
	}
	var acknowledged <-chan struct{}
	for waiting := true; waiting; {
		select {
		case acknowledged = <-receipt:
		case <-acknowledged:
			waiting = false
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if took := time.Since(began); took > r.Config.Stale {
		return fmt.Errorf("%w: the cluster took %v to acknowledge", errRestart, took.Round(time.Second))
	}
	if err := retry.PauseFor(ctx, r.Config.Lag); err != nil {
		return err
	}
	return r.checkUnchanged(ctx)
}

// rereadAll reads all pages again, and sends the leases that differ. Afterwards r.sent has only these leases, and the leases that Kea no longer lists.
func (r *secondRead) rereadAll(ctx context.Context) error {
	changed := sentLeases{}
	t, err := r.ReadPages(ctx, func(ctx context.Context, c input.Snapshot) error {
		differ := slices.DeleteFunc(slices.Clone(c.Rows), func(lease record.Row) bool { return r.sent.has(&lease) })
		r.sent.remove(c.Rows)
		if len(differ) == 0 {
			return nil
		}
		changed.add(differ)
		r.Config.Ledger.Note(differ...)
		return r.send(ctx, input.Snapshot{Rows: differ, Asked: c.Asked})
	})
	r.Cost += t.busy
	maps.Copy(r.sent, changed)
	return err
}

// rereadEach asks Kea for each lease in r.sent, and sends the leases that differ. Afterwards r.sent has only these leases.
func (r *secondRead) rereadEach(ctx context.Context) error {
	before, pause := r.sent, r.newPacer()
	r.sent = sentLeases{}
	for _, end := range before.ends() {
		c, gone, err := r.readOne(ctx, end)
		if err != nil {
			return err
		}
		took := time.Since(c.Asked)
		r.Cost += took
		if err := r.sendIfChanged(ctx, before, c, gone); err != nil {
			return err
		}
		if err := retry.PauseFor(ctx, pause(ctx, took)); err != nil {
			return err
		}
	}
	return nil
}

// readOne asks Kea for the lease at the address of end. If Kea has no such lease, c contains end, and gone is true. If the lease is unreadable, c has no row.
func (r *secondRead) readOne(ctx context.Context, end record.Row) (c input.Snapshot, gone bool, err error) {
	failed, err := r.retry(ctx, func() error {
		lease, found, asked, err := r.control.Lease(ctx, end.Prefix.Addr(), end.Kind)
		if errors.As(err, new(*scan.RecordError)) { // the pages have reported it
			c, gone = input.Snapshot{Asked: asked}, false
			return nil
		}
		if gone = !found; gone {
			lease = end
		}
		c = input.Snapshot{Rows: []record.Row{lease}, Asked: asked}
		return err
	})
	if (failed || gone) && err == nil {
		err = r.checkUnchanged(ctx) // a Kea that has restarted without its leases would not find it either
	}
	return c, gone, err
}

// sendIfChanged sends the result of readOne, unless the map before shows that the same lease was already sent.
func (r *secondRead) sendIfChanged(ctx context.Context, before sentLeases, c input.Snapshot, gone bool) error {
	c.Rows = slices.DeleteFunc(c.Rows, func(lease record.Row) bool { return before.has(&lease) })
	if len(c.Rows) == 0 || gone && r.sql {
		return nil
	}
	if gone && int64(before[c.Rows[0].Prefix.Addr().As16()].until) <= r.keaTime(time.Now()) {
		return nil // Kea has reclaimed the lease, perhaps only because its clock is ahead. The cluster ends it by its own
	}
	r.sent.add(c.Rows)
	r.Config.Ledger.Note(c.Rows...)
	if gone {
		return r.send(ctx, input.Removed(c))
	}
	return r.send(ctx, c)
}

// sentLeases records what was sent for each address, in about 60 octets each. The address is enough as a key: it is never both an address lease and a prefix.
type sentLeases map[[16]byte]sentLease

type sentLease struct {
	hash  uint64 // of the content and the last transaction
	at    uint32 // the last transaction of a lease in force, in seconds since 1970
	until uint32 // when it runs out, in the same way
	bits  uint8
	kind  binding.Kind
}

// hashEnded is the hash of an ended lease. No lease in force has this hash.
const hashEnded = 0

func newSentLease(r *record.Row) sentLease {
	l := sentLease{hash: hashEnded, bits: uint8(r.Prefix.Bits()), kind: r.Kind}
	if r.Leased() {
		l.hash, l.at = max(record.ContentOf(r)^uint64(r.Transaction()), hashEnded+1), uint32(r.Transaction())
		l.until = uint32(min(r.Until(), math.MaxUint32))
	}
	return l
}

func (l sentLeases) add(rows []record.Row) {
	for i := range rows {
		l[rows[i].Prefix.Addr().As16()] = newSentLease(&rows[i])
	}
}

// has reports whether exactly this row was sent.
func (l sentLeases) has(r *record.Row) bool {
	sent, ok := l[r.Prefix.Addr().As16()]
	return ok && sent == newSentLease(r)
}

func (l sentLeases) remove(rows []record.Row) {
	for i := range rows {
		delete(l, rows[i].Prefix.Addr().As16())
	}
}

// ends returns, for each address, a row that ends its lease. The rows are sorted by address.
func (l sentLeases) ends() []record.Row {
	ends := make([]record.Row, 0, len(l))
	for _, a := range slices.SortedFunc(maps.Keys(l), func(a, b [16]byte) int { return bytes.Compare(a[:], b[:]) }) {
		ends = append(ends, l[a].end(a))
	}
	return ends
}

func (l sentLease) end(a [16]byte) record.Row {
	return record.Row{Prefix: netip.PrefixFrom(netip.AddrFrom16(a).Unmap(), int(l.bits)), Kind: l.kind, Expire: int64(l.at)}
}
