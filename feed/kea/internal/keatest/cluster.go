package keatest

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// ClusterSink is a feed.Sink that keeps what a cluster would: the source's own order is the truth, an end must match the client, and the
// end of a resync sweeps what was not stated since its begin.
type ClusterSink struct {
	Clock func() time.Time

	Mu       sync.Mutex
	Leases   map[netip.Prefix]*ingestv1.Lease
	Ends     []*ingestv1.End
	Links    map[string]bool
	Marked   map[netip.Prefix]bool // nil: no resync
	Resyncs  int
	Changes  int
	Forward  int  // how often it was told that Kea's clock was set forward
	away     bool // receipts are not given
	Receipts []chan struct{}
	news     chan struct{} // closed and replaced whenever something was stated
}

// ClockSetForward counts its calls in Forward.
func (c *ClusterSink) ClockSetForward() { c.Forward++ }

// NewClusterSink returns a cluster without leases.
func NewClusterSink(now func() time.Time) *ClusterSink {
	return &ClusterSink{Clock: now, Leases: map[netip.Prefix]*ingestv1.Lease{}, Links: map[string]bool{}, news: make(chan struct{})}
}

// Expect implements feed.Sink.
func (c *ClusterSink) Expect(int64) {}

// Now implements feed.Sink.
func (c *ClusterSink) Now() time.Time { return c.Clock() }

// Flush implements feed.Sink.
func (c *ClusterSink) Flush(context.Context) error { return nil }

func (c *ClusterSink) told() {
	close(c.news)
	c.news = make(chan struct{})
}

// BeginResync implements feed.Sink.
func (c *ClusterSink) BeginResync(context.Context, bool) error {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.Marked = map[netip.Prefix]bool{}
	return nil
}

// EndResync implements feed.Sink.
func (c *ClusterSink) EndResync(context.Context) error {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	for k := range c.Leases {
		if !c.Marked[k] {
			delete(c.Leases, k)
		}
	}
	c.Marked = nil
	c.Resyncs++
	c.told()
	return nil
}

// PrefixOf returns the IPv6 prefix of a lease or an end.
func PrefixOf(address []byte, bits uint32) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom16([16]byte(address)), int(bits))
}

// Change implements feed.Sink.
func (c *ClusterSink) Change(ctx context.Context, m *ingestv1.Change) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	m = proto.Clone(m).(*ingestv1.Change)
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.Changes++
	switch m := m.GetChange().(type) {
	case *ingestv1.Change_Upsert:
		k := PrefixOf(m.Upsert.GetAddress(), m.Upsert.GetPrefixLength())
		c.Leases[k] = m.Upsert
		if c.Marked != nil {
			c.Marked[k] = true
		}
	case *ingestv1.Change_End:
		k := PrefixOf(m.End.GetAddress(), m.End.GetPrefixLength())
		c.Ends = append(c.Ends, m.End)
		if l := c.Leases[k]; l != nil && (len(m.End.GetDuid()) == 0 || (string(l.GetDuid()) == string(m.End.GetDuid()) && l.GetIaid() == m.End.GetIaid())) {
			delete(c.Leases, k)
		}
	case *ingestv1.Change_DefineLink:
		c.Links[m.DefineLink.GetLabel()] = true
	}
	c.told()
	return nil
}

// Receipt returns a channel that is closed as soon as the cluster is not away.
func (c *ClusterSink) Receipt(context.Context) (<-chan struct{}, error) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	r := make(chan struct{})
	if c.away {
		c.Receipts = append(c.Receipts, r)
	} else {
		close(r)
	}
	return r, nil
}

// ComesBack gives all receipts, or says that none are given from now on.
func (c *ClusterSink) ComesBack(back bool) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.away = !back
	if back {
		for _, r := range c.Receipts {
			close(r)
		}
		c.Receipts = nil
	}
}

// Loses forgets the receipts, as when an epoch is lost.
func (c *ClusterSink) Loses() {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.Receipts, c.Marked = nil, nil
}

// Has waits until a condition holds.
func (c *ClusterSink) Has(ctx context.Context, condition func() bool) error {
	for {
		c.Mu.Lock()
		ok, news := condition(), c.news
		c.Mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-news:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Set is what the cluster has, in the words of naive.
func (c *ClusterSink) Set() map[string]string {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	set := map[string]string{}
	for p, l := range c.Leases {
		set[p.Addr().String()] = fmt.Sprintf("/%d %x iaid %d valid %d preferred %d cltt %d subnet %s hops %d", p.Bits(), l.GetDuid(), l.GetIaid(), l.GetValid(),
			l.GetPreferred(), l.GetStamp(), l.GetLinkName(), len(l.GetRelays()))
	}
	return set
}
