package iscdhcp

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/feed/internal/retry"
)

// resync sends all leases of dhcpd's lease file. The cluster ends a missing lease only if an earlier resync had the same feed.Statement.Memory. So the
// first resync with a new memory also sends the ends that the file records. The cluster may not have these ends yet, because perhaps no agent was running
// when dhcpd wrote them.
func (f *follower) resync(ctx context.Context) error {
	last, left, err := f.readAllLeases(ctx)
	if err != nil {
		return err
	}
	if err := f.detectFamily(); err != nil {
		f.whole = false
		return err
	}
	if f.completeness.family = f.source.familyNow(); f.completeness.family != f.config.family {
		f.checkConfig(ctx)
		if err := f.checkOrphan(); err != nil {
			return err
		}
	}
	if f.earlier.continues() || f.successor.continues() {
		f.source.loss.Note(loss.Continued, "the lease file has lost nothing")
	}
	isNewFile := f.successor != nil
	f.earlier, f.successor = nil, nil
	f.source.marks = f.marks
	f.dropExpired(last)
	st := feed.Statement{Memory: f.source.loss.DecideMemory(0), Clock: true, Skew: f.source.config.Host.Offset(), Family: f.source.familyNow()}
	if err := f.beginResync(ctx, st); err != nil {
		return err
	}
	for _, key := range slices.SortedFunc(maps.Keys(last), netip.Prefix.Compare) {
		l := last[key]
		if end, hasLeft := left[key]; hasLeft && st.Memory != f.resyncMemory && !end.sameClient(&l) {
			if err := f.sendLease(ctx, &end); err != nil {
				return err
			}
		}
		isNewRelease := isNewFile && l.v4 != nil && l.v4.releasedAt != 0 // a lease that is only missing would pass to the partner
		if l.activeAt(f.dhcpdTime().Unix()) || isNewRelease || st.Memory != f.resyncMemory {
			if err := f.sendLease(ctx, &l); err != nil {
				return err
			}
		}
	}
	f.sink.DataSince(f.oldest)
	if err := loss.EndResync(ctx, f.sink, &f.source.loss); err != nil {
		return f.keepSinkError(err)
	}
	f.resyncDue, f.hasResynced = false, true
	f.resyncMemory, f.nextResync = st.Memory, time.Now().Add(f.source.config.Resync)
	f.source.count(func(t *Totals) { t.Statements++ })
	return nil
}

// dropExpired removes all expired leases from the map last, because the cluster ends them by itself. A lease may have expired since the last resync while
// dhcpd still lists it as active. Then a clock may have been set, and the lease may still be valid in the cluster.
func (f *follower) dropExpired(last map[netip.Prefix]lease) {
	now, doubt := f.dhcpdTime().Unix(), false
	maps.DeleteFunc(last, func(_ netip.Prefix, l lease) bool {
		doubt = doubt || l.status == active && l.ends <= now
		return l.ends <= now
	})
	f.source.grants.forget(now)
	if f.source.lastResync = now; doubt {
		f.source.loss.Note(loss.RanOut, "dhcpd has an active lease that has run out")
	}
}

// readAllLeases reads dhcpd's whole lease file, and returns the last record of each address. It omits leases that had already expired at the last resync,
// because the cluster ends them by itself. The error is an *incompleteError if the file is not complete.
//
// left has the newest end of each address that was leased again. The cluster may still have the client that has left. Without its end, the next
// lease looks like a second grant in a split.
func (f *follower) readAllLeases(ctx context.Context) (last, left map[netip.Prefix]lease, err error) {
	last, left = map[netip.Prefix]lease{}, map[netip.Prefix]lease{}
	f.at, f.parser, f.completeness, f.marks = place{line: 1}, newRecordParser(f.source.config.Variables), completenessCheck{family: f.source.familyNow()}, marks{}
	f.oldest, f.hosts, f.parser.subOptions = 0, addedHosts{}, f.source.subOptions
	f.leftOut.Clear()
	f.earlier.resetSearch()
	var beginning [256]byte
	_, _ = f.file.ReadAt(beginning[:], 0) // an error occurs again at the next read
	f.completeness.titled = bytes.Contains(beginning[:], []byte("# This lease file was written by isc-dhcp"))
	if string(beginning[:2]) == "\x1f\x8b" {
		return nil, nil, fmt.Errorf("lease file %s cannot be read: %w", f.source.config.Leases, errCompressed)
	}
	since := f.dhcpdTime().Unix()
	if f.source.lastResync > 0 {
		since = min(since, f.source.lastResync)
	}
	note := func(l *lease) error {
		if l.transaction > 0 && (f.oldest == 0 || l.transaction < f.oldest) {
			f.oldest = l.transaction
		}
		before, ok := last[l.key()]
		if ok && before.status != active && l.status == active {
			left[l.key()] = before
		}
		switch {
		case l.v4 != nil:
			updateLast4(last, l, since)
		case l.status != active && ok && !before.sameClient(l):
		case l.ends > since:
			last[l.key()] = *l
		default:
			delete(last, l.key())
		}
		return nil
	}
	for n := 0; ; n++ {
		if err := f.readRecords(false, note); err != nil || f.whole {
			return last, left, err
		}
		if lacks := f.completeness.lacks(f.split); lacks != nil {
			return nil, nil, &incompleteError{f.source.config.Leases, lacks}
		}
		if f.whole = n == stableReads; f.whole {
			return last, left, nil
		}
		if err := retry.PauseFor(ctx, stableReadPause); err != nil {
			return nil, nil, err
		}
	}
}
