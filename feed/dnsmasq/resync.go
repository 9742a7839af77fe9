package dnsmasq

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/loss"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// canResync reports whether a version of the lease file was accepted. The first version does not count if dnsmasq was still writing it,
// because it may lack leases.
func (f *follower) canResync() bool { return f.accepted != nil && !f.mayBeIncomplete }

// serverTime returns t by the clock that dnsmasq reads.
func (f *follower) serverTime(t time.Time) time.Time { return t.Add(f.source.config.Host.Offset()) }

// unknownEndDelay is used when the time of a lease's end is unknown. The end is then dated this long after the lease's last transaction. The delay is
// larger than the allowed difference between the clocks of two servers. So the end applies to this lease, but not to a lease that another server has
// granted later.
const unknownEndDelay = 5 * time.Second

// sendChanges sends the changed and the ended leases to the cluster. at is the latest possible time of these changes, in milliseconds since
// 1970.
func (f *follower) sendChanges(ctx context.Context, d *differences, at int64) error {
	if len(d.changed)+len(d.ended) == 0 {
		return nil
	}
	for i := range d.ended {
		l, ended := &d.ended[i], at
		if !l.activeAt(at / 1000) {
			continue // the cluster ends expired leases by itself
		}
		if d.endTimeUnknown {
			ended = min(at, l.transaction*1000+unknownEndDelay.Milliseconds())
		}
		if err := f.sink.Change(ctx, l.end(f.serverTime(f.sink.Now()).UnixMilli(), ended)); err != nil {
			return err
		}
	}
	for i := range d.changed {
		l := &d.changed[i]
		f.stopWaiting(l.address)
		now := f.serverTime(f.sink.Now())
		if !l.activeAt(now.Unix()) {
			continue // the cluster ends expired leases by itself
		}
		if err := f.sink.Change(ctx, f.source.known.upsert(l, now.UnixMilli())); err != nil {
			return err
		}
	}
	return f.sink.Flush(ctx)
}

// resyncIfDue sends a resync if one is due. If an IPv4 source cannot read its lease file, resyncIfDue sends only the begin of a resync, with the links.
// The cluster then knows the subnets whose leases are missing.
func (f *follower) resyncIfDue(ctx context.Context) error {
	switch {
	case f.canResync() && (f.resyncDue || !time.Now().Before(f.nextResync)):
		return f.resync(ctx)
	case f.canResync() || f.linksSent || !f.source.config.IPv4 || !f.source.problems.Has(leaseFile):
		return nil
	}
	if err := f.beginResync(ctx, feed.Statement{}); err != nil {
		return err
	}
	return f.sink.Flush(ctx)
}

// beginResync begins a resync, with the source's family and links.
func (f *follower) beginResync(ctx context.Context, st feed.Statement) error {
	st.Links, st.Family = f.config.known, ingestv1.Family_FAMILY_IPV6
	if f.source.config.IPv4 {
		st.Family = ingestv1.Family_FAMILY_IPV4
	}
	if f.config.read != nil {
		st.LongestLease = f.config.read.longest
	}
	st.Lost = f.source.known.loss.DecideLost(false)
	if err := f.sink.BeginResync(ctx, st); err != nil {
		return err
	}
	for i := range f.config.links {
		if err := f.sink.Change(ctx, feed.DefineLink(&f.config.links[i])); err != nil {
			return err
		}
	}
	f.linksSent = true
	return nil
}

// resync sends all known leases of dnsmasq to the cluster.
func (f *follower) resync(ctx context.Context) error {
	k := f.source.known
	k.noteRanOut(f.serverTime(f.sink.Now()).Unix())
	st := feed.Statement{Memory: k.loss.DecideMemory(0), Clock: true, Skew: f.source.config.Host.Offset()}
	if err := f.beginResync(ctx, st); err != nil {
		return err
	}
	f.unsent = nil // a resync has every lease
	held := f.source.known.leases
	for _, a := range slices.SortedFunc(maps.Keys(held), netip.Addr.Compare) {
		l := held[a]
		now := f.serverTime(f.sink.Now())
		if !l.activeAt(now.Unix()) {
			continue
		}
		if err := f.sink.Change(ctx, f.source.known.upsert(&l, now.UnixMilli())); err != nil {
			return err
		}
	}
	if err := loss.EndResync(ctx, f.sink, &k.loss); err != nil {
		return err
	}
	f.resyncDue, f.nextResync = false, time.Now().Add(f.source.config.Resync)
	f.source.count(func(t *Totals) { t.Statements++ })
	return nil
}
