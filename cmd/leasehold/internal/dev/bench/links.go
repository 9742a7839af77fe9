package bench

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// subnets is a feed.Source that simulates a DHCP server with many subnets. All subnets are behind one relay, and share its link-address.
type subnets struct {
	count  int
	leases int  // number of leases to send; half of them are delegated prefixes
	shared bool // whether the subnets are one shared network
	relay  bool // whether the definitions of the subnets include the relay's address
}

func (subnets) relayAddress() netip.Addr { return netip.MustParseAddr("2001:db8:ffff:ffff::1") }

// address is the n-th address of a subnet.
func (subnets) address(subnet, n int) netip.Addr {
	a := [16]byte{0x20, 1, 0xd, 0xb8}
	binary.BigEndian.PutUint32(a[4:], uint32(subnet))
	binary.BigEndian.PutUint32(a[12:], uint32(n))
	return netip.AddrFrom16(a)
}

func (s subnets) links() (links []*ingestv1.Link) {
	for i := range s.count {
		if i == 0 || !s.shared {
			links = append(links, &ingestv1.Link{Label: strconv.Itoa(i)})
			if s.relay {
				links[i].Relays = []string{s.relayAddress().String()}
			}
		}
		l := links[len(links)-1]
		l.Names, l.Prefixes = append(l.Names, strconv.Itoa(i)), append(l.Prefixes, netip.PrefixFrom(s.address(i, 0), 64).String())
	}
	return links
}

// Run sends the links, and then the leases.
func (s subnets) Run(ctx context.Context, sink feed.Sink) error {
	for _, l := range s.links() {
		if err := sink.Change(ctx, &ingestv1.Change{Change: &ingestv1.Change_DefineLink{DefineLink: l}}); err != nil {
			return err
		}
	}
	for i := range s.leases {
		client := i / 2
		l := &ingestv1.Lease{Duid: binary.BigEndian.AppendUint32([]byte{0, 3, 0, 1, 6, 0}, uint32(client)), Iaid: 1, Preferred: 43200, Valid: 86400, Stamp: 1,
			Address: s.address(client%s.count, client+1).AsSlice(), LinkName: strconv.Itoa(client % s.count),
			Relays: []*ingestv1.RelayLevel{{LinkAddress: s.relayAddress().AsSlice()}}}
		if i%2 == 1 {
			l.Kind, l.PrefixLength = ingestv1.Kind_KIND_PD, 56
			l.Address = append(binary.BigEndian.AppendUint64(nil, 0x3fff<<48|uint64(client)<<8), make([]byte, 8)...)
		}
		if err := sink.Change(ctx, &ingestv1.Change{Change: &ingestv1.Change_Upsert{Upsert: l}}); err != nil {
			return err
		}
	}
	return sink.Flush(ctx)
}

// relinkCost holds what was measured while a cluster applied new link definitions.
type relinkCost struct {
	took, processor time.Duration // took is the time until all bindings are on their new links; processor is the processor time of all nodes
	slowest         time.Duration // latency of the slowest query during the change
	unready         int           // how often a node said that it is not ready
}

// measureLinks measures changes of links. It uses new clusters, because the work depends on the number of all bindings in a cluster.
func (m *benchRun) measureLinks() error {
	many, leases := max(20, m.Bindings/1000), m.Bindings/10
	var worst relinkCost
	var ours, fewer samples
	for range turns {
		for _, count := range []int{many / 10, many} {
			r, err := m.relink(m.ctx, subnets{count: count, leases: leases}, subnets{count: count, relay: true})
			if err != nil {
				return err
			}
			if worst.slowest, worst.unready = max(worst.slowest, r.slowest), worst.unready+r.unready; count == many {
				ours = append(ours, r.processor.Seconds())
			} else {
				fewer = append(fewer, r.processor.Seconds())
			}
		}
	}
	m.note(row("links.subnets", fmt.Sprintf("%d subnets with %d bindings change, processor time of all nodes", many, leases), ours.median(), "s", fewer.median(),
		"a tenth of the subnets, the same bindings"))
	m.note(row("links.subnets-wait", "slowest query meanwhile", ms(worst.slowest), "ms", 0, ""))
	r, err := m.relink(m.ctx, subnets{count: 2, leases: m.Bindings / 2, shared: true, relay: true}, subnets{count: 3, shared: true, relay: true})
	if err != nil {
		return err
	}
	m.note(row("links.network", fmt.Sprintf("a shared network with %d bindings gets a subnet, until all have moved", m.Bindings/2), r.took.Seconds(), "s", 0, ""))
	m.note(row("links.network-wait", "slowest query meanwhile", ms(r.slowest), "ms", 0, ""))
	m.note(row("links.unready", "how often a node was not ready while links changed", float64(worst.unready+r.unready), "times", 0, ""))
	return nil
}

// relink fills a new cluster with one set of subnets, and measures the change to a second set. It queries all nodes during the change.
func (c Config) relink(ctx context.Context, before, after subnets) (r relinkCost, err error) {
	const folder = "links"
	m, err := c.start(ctx, folder)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, m.killCluster(), os.RemoveAll(filepath.Join(c.Dir, folder))) }()
	client := &http.Client{Transport: &http.Transport{DisableCompression: true}}
	defer client.CloseIdleConnections()
	change := func(ctx context.Context, to subnets) error {
		if _, err := m.feed(ctx, "ladder", to); err != nil {
			return err
		}
		return awaitMoves(ctx, client, m.cluster.Nodes, to.address(0, 1))
	}
	if err := change(ctx, before); err != nil {
		return r, err
	}
	processor, err := newMeter(m.cluster.Nodes...)
	if err != nil {
		return r, err
	}
	begin, done := time.Now(), make(chan struct{})
	group, ctx := errgroup.WithContext(ctx)
	seen := make([]relinkCost, len(m.cluster.Nodes))
	for i, n := range m.cluster.Nodes {
		group.Go(func() error { return seen[i].watch(ctx, done, client, n, before.address(0, 1)) })
	}
	group.Go(func() error {
		defer close(done)
		return change(ctx, after)
	})
	if err := group.Wait(); err != nil {
		return r, err
	}
	for _, x := range seen {
		r.slowest, r.unready = max(r.slowest, x.slowest), r.unready+x.unready
	}
	r.took = time.Since(begin)
	r.processor, err = processor.spent()
	return r, err
}

// relinkEvery is the time between two queries to a node while the link definitions change.
const relinkEvery = 50 * time.Millisecond

// watch repeatedly asks a node for a leased address and for its readiness, until done is closed.
func (r *relinkCost) watch(ctx context.Context, done <-chan struct{}, client *http.Client, n *localcluster.Node, leased netip.Addr) error {
	tick := time.NewTicker(relinkEvery)
	defer tick.Stop()
	for {
		begin := time.Now()
		if _, err := measureOneLease(ctx, n.LeasequeryTCP, leased, 1); err != nil {
			return fmt.Errorf("ask %s while links change: %w", n.Name, err)
		}
		r.slowest = max(r.slowest, time.Since(begin))
		answer, err := client.Get("http://" + n.HTTP + "/readyz")
		if err != nil {
			return fmt.Errorf("ask whether %s is ready: %w", n.Name, err)
		}
		if answer.Body.Close(); answer.StatusCode != http.StatusOK {
			r.unready++
		}
		select {
		case <-tick.C:
		case <-done:
			return nil
		}
	}
}

// awaitMoves waits until every node has moved all bindings to their new links. It first sends each node a query, because a node answers only after
// it has applied all acknowledged changes.
func awaitMoves(ctx context.Context, client *http.Client, nodes []*localcluster.Node, leased netip.Addr) error {
	const moving = "leasehold_links_moving"
	tick := time.NewTicker(4 * relinkEvery)
	defer tick.Stop()
	for _, n := range nodes {
		if _, err := measureOneLease(ctx, n.LeasequeryTCP, leased, 1); err != nil {
			return fmt.Errorf("ask %s after links have changed: %w", n.Name, err)
		}
		for {
			metrics, err := n.ReadMetrics(ctx, client, moving)
			if err != nil {
				return fmt.Errorf("read the metrics of %s: %w", n.Name, err)
			}
			if metrics[moving] == "0" {
				break
			}
			<-tick.C // the next request fails when ctx has ended
		}
	}
	return nil
}
