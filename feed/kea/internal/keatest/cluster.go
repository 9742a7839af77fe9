package keatest

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/leasetest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// ClusterSink is a leasetest.Sink with a clock that moves, and with receipts that a test can hold back.
type ClusterSink struct {
	*leasetest.Sink
	Clock   func() time.Time
	Changes atomic.Int64
	Forward int // how often it was told that Kea's clock was set forward

	Mu       sync.Mutex
	away     bool // receipts are not given
	Receipts []chan struct{}
}

// ClockSetForward counts its calls in Forward.
func (c *ClusterSink) ClockSetForward() { c.Forward++ }

// NewClusterSink returns a cluster without leases.
func NewClusterSink(now func() time.Time) *ClusterSink {
	return &ClusterSink{Sink: leasetest.NewSink(time.Unix(0, 0)), Clock: now}
}

// Now implements feed.Sink.
func (c *ClusterSink) Now() time.Time { return c.Clock() }

// BeginResync begins a resync. The clock of c moves, but the clock of the embedded leasetest.Sink stands still. So BeginResync adds the difference to
// the resync's Skew.
func (c *ClusterSink) BeginResync(ctx context.Context, st feed.Statement) error {
	st.Skew += c.Now().Sub(c.Sink.Now())
	return c.Sink.BeginResync(ctx, st)
}

// Marked returns the leases that were sent in the open resync; nil if none is open.
func (c *ClusterSink) Marked() (marked map[netip.Prefix]bool) {
	for _, step := range c.Seen().Steps {
		switch verb, object, _ := strings.Cut(step, " "); {
		case verb == "begin":
			marked = map[netip.Prefix]bool{}
		case verb == "end":
			marked = nil
		case verb == "upsert" && marked != nil:
			marked[netip.MustParsePrefix(object)] = true
		}
	}
	return marked
}

// Labels returns the labels of the links.
func (c *ClusterSink) Labels() map[string]bool {
	labels := map[string]bool{}
	for _, link := range c.Seen().Links {
		labels[link.GetLabel()] = true
	}
	return labels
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
	c.Changes.Add(1)
	return c.Sink.Change(ctx, m)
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

// Loses forgets the receipts and the leases, as when an epoch is lost. No source may run meanwhile.
func (c *ClusterSink) Loses() {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.Receipts, c.Sink = nil, leasetest.NewSink(c.Sink.Now())
}

// Has waits until a condition holds.
func (c *ClusterSink) Has(ctx context.Context, condition func() bool) error {
	return c.Await(ctx, "wait for the cluster", func(leasetest.Seen) bool { return condition() })
}

// Set is what the cluster has, in the words of naive.
func (c *ClusterSink) Set() map[string]string {
	set := map[string]string{}
	for p, l := range c.Seen().Leases {
		set[p.Addr().String()] = fmt.Sprintf("/%d %x iaid %d valid %d preferred %d cltt %d subnet %s hops %d", p.Bits(), l.GetDuid(), l.GetIaid(), l.GetValid(),
			l.GetPreferred(), l.GetStamp(), l.GetLinkName(), len(l.GetRelays()))
	}
	return set
}

// UnhurriedReceipt does the same as Receipt.
func (c *ClusterSink) UnhurriedReceipt(ctx context.Context) (<-chan struct{}, error) {
	return c.Receipt(ctx)
}
