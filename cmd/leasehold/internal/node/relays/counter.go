package relays

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/renewals"
	"github.com/leasehold/leasehold/fsm/store"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	// A census is reused for censusReuseFactor times the duration of its walk, so walks cost 0.2 % of a core. The reuse ends after maxCensusAge at the latest.
	censusReuseFactor = 500
	maxCensusAge      = time.Minute
	walkPerLease      = 100 * time.Nanosecond // on a fast machine
	// If the last walk took longer than longWalk, a report uses the old census and does not wait for a new one. Otherwise the web page would stall
	// once a minute.
	longWalk = 50 * time.Millisecond

	fallWindow = 10 * time.Minute
	minFall    = 100 // the smallest loss of leases that is reported
	maxListed  = 20  // the maximum number of entries in each list of a summary
)

// counter keeps the newest census. It counts the leases again only when a caller asks for a census and the leases have changed,
// or a renewal has become late.
type counter struct {
	view             func() *store.View
	wanted           chan struct{} // holds a token when run should take a new census
	awaited          atomic.Int32  // how many commands wait for a fresh census
	renewals         renewals.Tracker
	peaks, peaksIPv4 peakHistory // only the goroutine of run uses these

	mu     sync.Mutex
	newest *census
	next   chan struct{} // closed when newest is replaced
}

func newCounter(view func() *store.View) *counter {
	return &counter{view: view, wanted: make(chan struct{}, 1), next: make(chan struct{})}
}

// run takes a new census each time that get asks for one, until ctx ends. It takes only one census at a time. Until ready is closed,
// the node may be replaying old entries, which say nothing about renewals.
func (c *counter) run(ctx context.Context, ready <-chan struct{}) {
	var last *census
	for {
		select {
		case <-c.wanted:
		case <-ctx.Done():
			return
		}
		view, tracker := c.view(), new(renewals.Tracker)
		select {
		case <-ready:
			tracker = &c.renewals
		default:
		}
		count := newRenewalCount(view, tracker)
		count.awaited = &c.awaited
		counted := takeCensus(ctx, count)
		if counted != nil && tracker != &c.renewals {
			counted.staleAt = 0
		}
		view.Release()
		if counted == nil {
			return
		}
		c.peaks.findFalls(last, counted)
		c.peaksIPv4.findFalls(last.ofFamily(true), counted.ipv4)
		last = counted
		c.mu.Lock()
		close(c.next)
		c.newest, c.next = counted, make(chan struct{})
		c.mu.Unlock()
	}
}

// getAtOnce returns a census of exactly the leases in the given view, or nil if ctx ends first. If the newest census does not match the view, getAtOnce
// counts the leases without pauses. The result may lack the data about pools and renewals. Use getAtOnce only for a caller that is waiting.
func (c *counter) getAtOnce(ctx context.Context, view *store.View) *census {
	c.mu.Lock()
	have := c.newest
	c.mu.Unlock()
	if have != nil && have.change == view.Change() && have.linksChanged == view.LinksChanged() {
		return have
	}
	count := newRenewalCount(view, nil)
	count.hurries = true
	return countFamilies(ctx, count)
}

// get returns a census that is recent enough. If fresh is set, the census must show the leases as they are now. If no such census is ready
// within timeout, get returns an older census, or nil if there is none.
func (c *counter) get(ctx context.Context, fresh bool, timeout time.Duration) *census {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if fresh {
		c.awaited.Add(1)
		defer c.awaited.Add(-1)
	}
	asked, view := time.Now(), c.view()
	change, linksChanged, clock := view.Change(), view.LinksChanged(), view.Clock()
	leastWalk := time.Duration(view.Len()) * walkPerLease // while a cluster is filled, the last walk says little about the next
	view.Release()
	for {
		c.mu.Lock()
		have, next := c.newest, c.next
		c.mu.Unlock()
		switch {
		case ctx.Err() != nil:
			return have
		case have == nil:
		case have.change == change && have.linksChanged == linksChanged && clock < have.staleAt, !have.at.Before(asked):
			return have
		case !fresh && asked.Sub(have.at) < min(censusReuseFactor*max(have.took, leastWalk), maxCensusAge):
			return have
		}
		select {
		case c.wanted <- struct{}{}:
		default:
		}
		if !fresh && have != nil && have.took > longWalk && asked.Sub(have.at) < 2*maxCensusAge {
			return have
		}
		select {
		case <-next:
		case <-ctx.Done():
		}
	}
}

// holder is a source or a relay-id whose leases are counted. The zero value stands for the whole cluster.
type holder struct{ source, relayID string }

// peak records, for one period of about a minute, the highest number of leases that each source or relay-id had.
type peak struct {
	from, until time.Time
	leases      map[holder]uint64
}

// peakHistory has the peaks within fallWindow, the oldest first.
type peakHistory struct{ peaks []peak }

// fall records that a source or a relay-id has lost many leases.
type fall struct {
	holder
	before, now uint64
	until       time.Time // when the fall is no longer reported, because its peak is older than fallWindow
}

// leasesByHolder returns the number of leases of the cluster, of each source and of each relay-id.
func (c *census) leasesByHolder() map[holder]uint64 {
	all := map[holder]uint64{{}: c.leases}
	for name, n := range c.sources {
		all[holder{source: name}] = n
	}
	for id, paths := range c.byRelayID {
		all[holder{relayID: id}] = c.leasesOn(paths)
	}
	return all
}

// findFalls sets counted.falls to the sources and relay-ids that have lost many leases. A loss counts only if the whole cluster has lost at
// least half as many leases, because leases that have moved to another source or relay are not lost.
func (c *peakHistory) findFalls(last, counted *census) {
	if last == nil {
		return
	}
	c.peaks = slices.DeleteFunc(c.peaks, func(p peak) bool { return counted.at.Sub(p.until) > fallWindow })
	if len(c.peaks) == 0 || counted.at.Sub(c.peaks[len(c.peaks)-1].from) > time.Minute {
		c.peaks = append(c.peaks, peak{from: counted.at, leases: map[holder]uint64{}})
	}
	newest := &c.peaks[len(c.peaks)-1]
	newest.until = counted.at
	for h, n := range last.leasesByHolder() {
		if n >= minFall {
			newest.leases[h] = max(newest.leases[h], n)
		}
	}
	now, falls := counted.leasesByHolder(), map[holder]fall{}
	for _, p := range c.peaks {
		for h, before := range p.leases {
			lost, lostInAll := int64(before-now[h]), int64(p.leases[holder{}]-counted.leases)
			lostMany, clusterLostThem := lost >= minFall && 5*lost >= int64(before), 2*lostInAll >= lost
			if h != (holder{}) && lostMany && clusterLostThem && before >= falls[h].before {
				falls[h] = fall{h, before, now[h], p.until.Add(fallWindow)}
			}
		}
	}
	counted.falls = slices.SortedFunc(maps.Values(falls), func(a, b fall) int {
		return cmp.Or(cmp.Compare(b.before-b.now, a.before-a.now), cmp.Compare(a.source, b.source), cmp.Compare(a.relayID, b.relayID))
	})
}

// summary returns the counts as a gRPC message, or nil if c is nil. owners has the names of relays by their relay-ids. Relay-ids that
// resemble similarTo come first.
func (c *census) summary(owners map[string]string, similarTo []byte, now time.Time) *adminv1.LeaseCounts {
	if c == nil {
		return nil
	}
	out := &adminv1.LeaseCounts{
		Leases: c.leases, WithoutRelayId: c.withoutRelayID, RelayIdCount: uint32(len(c.byRelayID)), CountedMs: c.at.UnixMilli(),
		SourcesWithoutRelayData: firstN(slices.Sorted(maps.Keys(c.withoutRelayData)), maxListed), LinkPools: c.fullest,
		Nested: c.nested.leases, NestedLinks: c.nested.links,
	}
	for id, on := range c.links {
		out.WithoutRelayData += on.withoutRelayData
		if on.withoutRelayData < on.leases || len(c.table.Relays(id)) > 0 {
			out.RelayedWithoutRelayData += on.withoutRelayData
		}
	}
	for id, paths := range c.byRelayID {
		out.RelayIds = append(out.RelayIds, &adminv1.RelayIDCount{RelayId: []byte(id), Leases: c.leasesOn(paths), Relay: owners[id]})
	}
	slices.SortFunc(out.RelayIds, func(a, b *adminv1.RelayIDCount) int {
		return cmp.Or(cmp.Compare(countEqualOctets(b.RelayId, similarTo), countEqualOctets(a.RelayId, similarTo)), cmp.Compare(min(len(a.Relay), 1), min(len(b.Relay), 1)),
			cmp.Compare(b.Leases, a.Leases), bytes.Compare(a.RelayId, b.RelayId))
	})
	for prefix, p := range c.pools {
		out.Pools = append(out.Pools, &adminv1.PoolCount{Prefix: prefix.String(), Leases: p.leases, Used: min(p.used, 1)})
	}
	slices.SortFunc(out.Pools, func(a, b *adminv1.PoolCount) int {
		return cmp.Or(cmp.Compare(b.Used, a.Used), cmp.Compare(a.Prefix, b.Prefix))
	})
	for _, f := range c.falls {
		if now.Before(f.until) {
			out.Falls = append(out.Falls, &adminv1.LeaseFall{Source: f.source, RelayId: []byte(f.relayID), Relay: owners[f.relayID], Before: f.before, Now: f.now})
		}
	}
	if !c.isIPv4 {
		out.Unshared = firstN(append(c.unshared.list(), c.ipv4.unshared.list()...), maxFullest)
	}
	if four := c.ipv4.summary(owners, similarTo, now); four.GetLeases() > 0 || len(four.GetFalls()) > 0 {
		out.Ipv4, out.Falls, four.Falls = four, append(out.Falls, four.Falls...), nil
	}
	out.RelayIds, out.Pools, out.Falls = firstN(out.RelayIds, maxListed), firstN(out.Pools, maxListed), firstN(out.Falls, maxListed)
	return out
}

// countEqualOctets returns at how many positions two relay-ids have the same octet.
func countEqualOctets(a, b []byte) (n int) {
	for i := range min(len(a), len(b)) {
		if a[i] == b[i] {
			n++
		}
	}
	return n
}

// firstN returns the first n elements of a list.
func firstN[T any](list []T, n int) []T { return list[:min(len(list), n)] }
