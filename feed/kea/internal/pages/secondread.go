package pages

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// rereadings bounds how often in a row the same leases are asked for: a client that renews every few seconds differs each time.
const rereadings = 5

// secondRead puts right what a statement of a Kea with an HA partner made older than it was. What the partner does its own agent states at
// once; a page that Kea had made before it heard of that may be stated later, and counts then. Nobody else would notice before the next
// statement.
//
// So when the cluster has everything that was stated, and Kea has what its partner did until then, all leases are read once more, and what
// is not as it was stated is stated anew. That may come too late in the same way: these leases are asked for again, one by one, until
// everything is as it was stated.
type secondRead struct {
	*PageReader
	stated sentLeases // of which it is not known yet whether it came too late
	sql    bool       // Kea's database may lack leases: see input.Begin
	out    input.Send
}

func (r *secondRead) run(ctx context.Context) error {
	if err := r.settle(ctx); err != nil {
		return err
	}
	if err := r.all(ctx); err != nil {
		return err
	}
	for n := 0; n < rereadings && len(r.stated) > 0; n++ {
		if err := r.settle(ctx); err != nil {
			return err
		}
		if err := r.each(ctx); err != nil {
			return err
		}
	}
	return nil
}

// settle waits until the cluster has what was stated, and Kea has what its partner did before that, so that its pages can be
// read again. The error wraps errRestart if Kea is not what it was any more, or if the cluster was away for so long that
// very many leases are not.
func (r *secondRead) settle(ctx context.Context) error {
	stated := time.Now()
	receipt := make(input.ReceiptRequest, 1)
	if err := r.out(ctx, receipt); err != nil {
		return err
	}
	select {
	case acknowledged := <-receipt:
		select {
		case <-acknowledged:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if took := time.Since(stated); took > r.Config.Stale {
		return fmt.Errorf("%w: the cluster took %v to acknowledge", errRestart, took.Round(time.Second))
	}
	if err := retry.PauseFor(ctx, r.Config.Lag); err != nil {
		return err
	}
	return r.unchanged(ctx)
}

// all reads all pages again, and states those that are not as they were stated. These are left in stated, with those that
// Kea does not list any more: whoever is asked for them later may have them again.
func (r *secondRead) all(ctx context.Context) error {
	changed := sentLeases{}
	t, err := r.Pages(ctx, func(ctx context.Context, c input.Snapshot) error {
		differ := slices.DeleteFunc(slices.Clone(c.Rows), func(lease record.Row) bool { return r.stated.has(&lease) })
		r.stated.remove(c.Rows)
		if len(differ) == 0 {
			return nil
		}
		changed.add(differ)
		r.note(differ)
		return r.out(ctx, input.Snapshot{Rows: differ, Asked: c.Asked})
	})
	r.Cost += t.busy
	maps.Copy(r.stated, changed)
	return err
}

// each asks Kea for each lease of stated, and leaves there what is not as it was stated.
func (r *secondRead) each(ctx context.Context) error {
	before, pause := r.stated, r.pacer()
	r.stated = sentLeases{}
	for _, end := range before.ends() {
		c, gone, err := r.one(ctx, end)
		if err != nil {
			return err
		}
		took := time.Since(c.Asked)
		r.Cost += took
		if err := r.compare(ctx, before, c, gone); err != nil {
			return err
		}
		if err := retry.PauseFor(ctx, pause(ctx, took)); err != nil {
			return err
		}
	}
	return nil
}

// one asks Kea for the lease of an address. If Kea has none, the result has the row end, and gone is true. It has no row if the lease cannot be read.
func (r *secondRead) one(ctx context.Context, end record.Row) (c input.Snapshot, gone bool, err error) {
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
		err = r.unchanged(ctx) // a Kea that has restarted without its leases would not find it either
	}
	return c, gone, err
}

// compare states what Kea's pages tell otherwise than was stated before, and notes it.
func (r *secondRead) compare(ctx context.Context, before sentLeases, c input.Snapshot, gone bool) error {
	c.Rows = slices.DeleteFunc(c.Rows, func(lease record.Row) bool { return before.has(&lease) })
	if len(c.Rows) == 0 || gone && r.sql {
		return nil
	}
	r.stated.add(c.Rows)
	r.note(c.Rows)
	if gone {
		return r.out(ctx, input.Removed(c))
	}
	return r.out(ctx, c)
}

func (r *secondRead) note(rows []record.Row) {
	for i := range rows {
		r.Config.Ledger.Note(&rows[i])
	}
}

// sentLeases is what was stated of each address, some 50 octets each. An address is never leased and a delegated prefix at once.
type sentLeases map[[16]byte]sentLease

// sentLease is what was stated of an address.
type sentLease struct {
	said uint64 // the same for leases of which the same is said; saidEnded: that it is not leased
	at   uint32 // the last transaction of a lease in force, in seconds since 1970
	bits uint8
	kind binding.Kind
}

// saidEnded is what an end says. No lease in force has it.
const saidEnded = 0

func listedOf(r *record.Row) sentLease {
	l := sentLease{said: saidEnded, bits: uint8(r.Prefix.Bits()), kind: r.Kind}
	if r.Leased() {
		l.said, l.at = max(record.ContentOf(r)^uint64(r.Transaction()), saidEnded+1), uint32(r.Transaction())
	}
	return l
}

func (l sentLeases) add(rows []record.Row) {
	for i := range rows {
		l[rows[i].Prefix.Addr().As16()] = listedOf(&rows[i])
	}
}

// has tells whether exactly this was stated of an address on Kea's pages.
func (l sentLeases) has(r *record.Row) bool {
	stated, ok := l[r.Prefix.Addr().As16()]
	return ok && stated == listedOf(r)
}

func (l sentLeases) remove(rows []record.Row) {
	for i := range rows {
		delete(l, rows[i].Prefix.Addr().As16())
	}
}

// ends are the ends of leases that Kea's pages do not list any more, in their order.
func (l sentLeases) ends() []record.Row {
	out := make([]record.Row, 0, len(l))
	for _, a := range slices.SortedFunc(maps.Keys(l), func(a, b [16]byte) int { return bytes.Compare(a[:], b[:]) }) {
		out = append(out, l[a].end(a))
	}
	return out
}

// end is the end of a lease that Kea's pages do not list any more.
func (l sentLease) end(a [16]byte) record.Row {
	return record.Row{Prefix: netip.PrefixFrom(netip.AddrFrom16(a).Unmap(), int(l.bits)), Kind: l.kind, Expire: int64(l.at)}
}
