package relays

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/fsm/store"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	// A census serves for 500 times as long as its walk took, which costs 0.2 % of a core, but at most for maxCensusAge.
	censusRest   = 500
	maxCensusAge = time.Minute
	// Where a walk takes longer than this, a report does not wait for it: the page would stall once a minute.
	longWalk = 50 * time.Millisecond

	fallWindow = 10 * time.Minute
	minFall    = 100 // leases
	maxListed  = 20  // of each list in a summary
)

// counter keeps the newest census. It walks only when somebody asks and the leases have changed.
type counter struct {
	view             func() *store.View
	wanted           chan struct{} // one token: run is to walk
	peaks, peaksIPv4 peaks         // of run

	mu     sync.Mutex
	newest *census
	next   chan struct{} // closed when newest is replaced
}

func newCounter(view func() *store.View) *counter {
	return &counter{view: view, wanted: make(chan struct{}, 1), next: make(chan struct{})}
}

// run does the walks, one at a time, until ctx ends.
func (c *counter) run(ctx context.Context) {
	var last *census
	for {
		select {
		case <-c.wanted:
		case <-ctx.Done():
			return
		}
		view := c.view()
		counted := takeCensus(ctx, view)
		view.Release()
		if counted == nil {
			return
		}
		c.peaks.compare(last, counted)
		c.peaksIPv4.compare(last.of(true), counted.ipv4)
		last = counted
		c.mu.Lock()
		close(c.next)
		c.newest, c.next = counted, make(chan struct{})
		c.mu.Unlock()
	}
}

// get returns a census that is recent enough; if anew is set, one of the leases as they are now. After patience it returns an older one,
// or nil.
func (c *counter) get(ctx context.Context, anew bool, patience time.Duration) *census {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	asked, view := time.Now(), c.view()
	change, linksChanged := view.Change(), view.LinksChanged()
	view.Release()
	for {
		c.mu.Lock()
		have, next := c.newest, c.next
		c.mu.Unlock()
		switch {
		case ctx.Err() != nil:
			return have
		case have == nil:
		case have.change == change && have.linksChanged == linksChanged, !have.at.Before(asked):
			return have
		case !anew && asked.Sub(have.at) < min(censusRest*have.took, maxCensusAge):
			return have
		}
		select {
		case c.wanted <- struct{}{}:
		default:
		}
		if !anew && have != nil && have.took > longWalk && asked.Sub(have.at) < 2*maxCensusAge {
			return have
		}
		select {
		case <-next:
		case <-ctx.Done():
		}
	}
}

// holder is a source or a relay-id; the zero value is the cluster.
type holder struct{ source, relayID string }

// peak has the most leases that each holder had within about a minute.
type peak struct {
	from, until time.Time
	leases      map[holder]uint64
}

// peaks are those of fallWindow, the oldest first.
type peaks struct{ peaks []peak }

// fall says that a holder has lost many leases.
type fall struct {
	holder
	before, now uint64
	until       time.Time // when the peak leaves fallWindow
}

// holders returns the leases of the cluster, of each source and of each relay-id.
func (c *census) holders() map[holder]uint64 {
	all := map[holder]uint64{{}: c.leases}
	for name, n := range c.sources {
		all[holder{source: name}] = n
	}
	for id, paths := range c.byRelayID {
		all[holder{relayID: id}] = c.on(paths)
	}
	return all
}

// compare finds the falls of a new census. Leases that have passed to another source or relay are not lost, so the cluster as a whole must
// have lost at least half as many.
func (c *peaks) compare(last, counted *census) {
	if last == nil {
		return
	}
	c.peaks = slices.DeleteFunc(c.peaks, func(p peak) bool { return counted.at.Sub(p.until) > fallWindow })
	if len(c.peaks) == 0 || counted.at.Sub(c.peaks[len(c.peaks)-1].from) > time.Minute {
		c.peaks = append(c.peaks, peak{from: counted.at, leases: map[holder]uint64{}})
	}
	newest := &c.peaks[len(c.peaks)-1]
	newest.until = counted.at
	for h, n := range last.holders() {
		if n >= minFall {
			newest.leases[h] = max(newest.leases[h], n)
		}
	}
	now, falls := counted.holders(), map[holder]fall{}
	for _, p := range c.peaks {
		for h, before := range p.leases {
			lost, lostInAll := int64(before-now[h]), int64(p.leases[holder{}]-counted.leases)
			if h != (holder{}) && lost >= minFall && 5*lost >= int64(before) && 2*lostInAll >= lost && before >= falls[h].before {
				falls[h] = fall{h, before, now[h], p.until.Add(fallWindow)}
			}
		}
	}
	counted.falls = slices.SortedFunc(maps.Values(falls), func(a, b fall) int {
		return cmp.Or(cmp.Compare(b.before-b.now, a.before-a.now), cmp.Compare(a.source, b.source), cmp.Compare(a.relayID, b.relayID))
	})
}

// summary returns the counts for callers; nil for a nil census. owners has the names of relays by their relay-ids. Relay-ids that are
// similar to like come first.
func (c *census) summary(owners map[string]string, like []byte, now time.Time) *adminv1.LeaseCounts {
	if c == nil {
		return nil
	}
	out := &adminv1.LeaseCounts{
		Leases: c.leases, WithoutRelayId: c.withoutRelayID, RelayIdCount: uint32(len(c.byRelayID)), CountedMs: c.at.UnixMilli(),
		SourcesWithoutRelayData: first(slices.Sorted(maps.Keys(c.withoutRelayData)), maxListed), LinkPools: c.fullest,
	}
	for id, on := range c.links {
		out.WithoutRelayData += on.withoutRelayData
		if on.withoutRelayData < on.leases || len(c.table.Relays(id)) > 0 {
			out.RelayedWithoutRelayData += on.withoutRelayData
		}
	}
	for id, paths := range c.byRelayID {
		out.RelayIds = append(out.RelayIds, &adminv1.RelayIDCount{RelayId: []byte(id), Leases: c.on(paths), Relay: owners[id]})
	}
	slices.SortFunc(out.RelayIds, func(a, b *adminv1.RelayIDCount) int {
		return cmp.Or(cmp.Compare(likeness(b.RelayId, like), likeness(a.RelayId, like)), cmp.Compare(min(len(a.Relay), 1), min(len(b.Relay), 1)),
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
	if four := c.ipv4.summary(owners, like, now); four.GetLeases() > 0 || len(four.GetFalls()) > 0 {
		out.Ipv4, out.Falls, four.Falls = four, append(out.Falls, four.Falls...), nil
	}
	out.RelayIds, out.Pools, out.Falls = first(out.RelayIds, maxListed), first(out.Pools, maxListed), first(out.Falls, maxListed)
	return out
}

// likeness is in how many places two relay-ids have the same octet.
func likeness(a, b []byte) (n int) {
	for i := range min(len(a), len(b)) {
		if a[i] == b[i] {
			n++
		}
	}
	return n
}

// first returns the first n elements of a list.
func first[T any](list []T, n int) []T { return list[:min(len(list), n)] }
