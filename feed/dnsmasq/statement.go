package dnsmasq

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// canResync tells whether enough is known of dnsmasq's leases for a full statement: of a file that was read once while it
// was written, too few leases may be known.
func (f *follower) canResync() bool { return f.believed != nil && !f.hurried }

// sameTime is how long after its last transaction a lease is stated to have ended, if the real time is not known. It is more than the
// clocks of two servers may differ. So this lease ends, but not one that another server has given later.
const sameTime = 5 * time.Second

// state reports to the cluster which leases of dnsmasq have changed. at is the latest time when that can have happened, in milliseconds
// since 1970.
func (f *follower) state(ctx context.Context, d *differences, at int64) error {
	if len(d.changed)+len(d.ended) == 0 {
		return nil
	}
	for i := range d.ended {
		l, ended := &d.ended[i], at
		if !l.leased(at / 1000) {
			continue // the cluster ends expired leases by itself
		}
		if d.missed {
			ended = min(at, l.transaction*1000+sameTime.Milliseconds())
		}
		if err := f.sink.Change(ctx, l.end(f.sink.Now().UnixMilli(), ended)); err != nil {
			return err
		}
	}
	for i := range d.changed {
		l := &d.changed[i]
		now := f.sink.Now()
		if !l.leased(now.Unix()) {
			continue // the cluster ends expired leases by itself
		}
		if err := f.sink.Change(ctx, f.source.known.upsert(l, now.UnixMilli())); err != nil {
			return err
		}
	}
	return f.sink.Flush(ctx)
}

// resyncIfDue makes a resync if one is due. An IPv4 source that cannot read its leases sends the beginning of one: the cluster then knows for
// which addresses it lacks the leases.
func (f *follower) resyncIfDue(ctx context.Context) error {
	switch {
	case f.canResync() && (f.due || !time.Now().Before(f.next)):
		return f.statement(ctx)
	case f.canResync() || f.announced || !f.source.config.IPv4 || !f.source.problems.Has(leaseFile):
		return nil
	}
	if err := f.begin(ctx, feed.Statement{}); err != nil {
		return err
	}
	return f.sink.Flush(ctx)
}

// begin begins a resync, with the source's family and links.
func (f *follower) begin(ctx context.Context, st feed.Statement) error {
	st.Links, st.Family = f.config.known, ingestv1.Family_FAMILY_IPV6
	if f.source.config.IPv4 {
		st.Family = ingestv1.Family_FAMILY_IPV4
	}
	if f.config.read != nil {
		st.LongestLease = f.config.read.longest
	}
	if err := feed.BeginStatement(ctx, f.sink, st); err != nil {
		return err
	}
	for i := range f.config.links {
		if err := f.sink.Change(ctx, feed.DefineLink(&f.config.links[i])); err != nil {
			return err
		}
	}
	f.announced = true
	return nil
}

// statement tells the cluster of every lease of dnsmasq that is known.
func (f *follower) statement(ctx context.Context) error {
	former := f.source.former
	if err := f.begin(ctx, feed.Statement{Memory: f.source.known.begin(f.sink.Now().Unix()), Clock: true, Lost: former.lost}); err != nil {
		return err
	}
	held := f.source.known.held
	for _, a := range slices.SortedFunc(maps.Keys(held), netip.Addr.Compare) {
		l := held[a]
		now := f.sink.Now()
		if !l.leased(now.Unix()) {
			continue
		}
		if err := f.sink.Change(ctx, f.source.known.upsert(&l, now.UnixMilli())); err != nil {
			return err
		}
	}
	if err := f.sink.EndResync(ctx); err != nil {
		return err
	}
	former.lost = former.written != nil
	f.due, f.next = false, time.Now().Add(f.source.config.Resync)
	f.source.count(func(t *Totals) { t.Statements++ })
	return nil
}
