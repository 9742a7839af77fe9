//go:build linux

package feedtest

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
)

// TestPairCutApart cuts the network of a hot-standby pair in two, with a server and clients in each half. Both servers go to partner-down
// and serve alone, and their agents go on telling the cluster of them. Then the network is mended, and the two serve together again.
func TestPairCutApart(t *testing.T) {
	t.Parallel()
	lasts := outage(t, 5*time.Second)
	p := newPair(t, "hot-standby", 2*time.Second)
	lab := p.cluster.Lab
	l := &ledger{t: t, leases: map[netip.Prefix]*held{}}
	var halves [2]*half
	for i, place := range []Place{Single, LDRA} { // each half has links of its own, or both servers would give the same addresses
		host := lab.Host([]string{"clientsa", "clientsb"}[i])
		halves[i] = &half{ledger: l, host: host, place: place, next: (i + 1) * 100_000,
			air: NewAir(t, host, p.keas[0].Host.Addr, p.keas[1].Host.Addr)}
	}
	ctx, cancel := context.WithCancel(t.Context())
	node := p.cluster.Follower()
	subscriber := node.Host.Start(program, "watch", "--json", "--server", node.Leasequery)
	Until(t, "somebody subscribes", func(context.Context) error {
		if !strings.Contains(subscriber.Output(), "following") {
			return errors.New(subscriber.Output())
		}
		return nil
	})
	told := func() {
		Until(t, "a subscriber is told what has ended", func(context.Context) error { return l.ends(subscriber.Output()) })
	}
	var watching sync.WaitGroup
	watching.Go(func() { l.watch(ctx, p.cluster, node) })
	defer watching.Wait()
	defer cancel()
	// Nobody asks for a lease while the servers find out: Kea would give it, and its answer would wait for the partner.
	load := func(step string, d time.Duration) {
		ctx, cancel := context.WithTimeout(t.Context(), d)
		defer cancel()
		var busy sync.WaitGroup
		for _, h := range halves {
			busy.Go(func() { h.serve(ctx.Done(), 20) })
		}
		busy.Wait()
		l.settled(step)
		t.Logf("%6.1fs  %s: %d leases", time.Since(p.began).Seconds(), step, len(l.leases))
	}

	load("before the cut", time.Second)
	lab.Partition([]*netlab.Host{p.keas[0].Host, halves[0].host}, []*netlab.Host{p.keas[1].Host, halves[1].host})
	p.state(0, "partner-down")
	p.state(1, "partner-down")
	load("both serve alone", lasts)
	told()
	p.doubtful = l.forget() // Kea 2.2 does not learn what ended at its partner: it fetches those leases, and has them again
	lab.Mend(p.keas[0].Host, p.keas[1].Host)
	p.together()
	for i, k := range p.keas { // the one that was seen again first has fetched nothing, and would give its partner's leases once more
		k.Command("ha-sync", map[string]any{"server-name": []string{"server2", "server1"}[i], "max-period": 60}, nil)
	}
	lab.Heal()
	load("both serve together", time.Second)
	p.kea, p.agent = p.keas[0], p.agents[0]
	p.equals("as both servers together have it", p.union)
	told()
	cancel()
	watching.Wait()
	t.Logf("the cluster was looked at %d times: it lacked a new lease for %v at most, and had one that was given back for %v", l.looks, l.late, l.stayed)
}

// union is what both servers have together: of each lease the newer state.
func (p *pair) union() (map[netip.Prefix]Lease, error) {
	all, err := p.keas[0].All()
	if err != nil {
		return nil, err
	}
	others, err := p.keas[1].All()
	for prefix, l := range others {
		if old, there := all[prefix]; !there || old.At < l.At {
			all[prefix] = l
		}
	}
	return all, err
}

// half is a half of the network, with clients that come, renew and go.
type half struct {
	*ledger
	host  *netlab.Host
	air   *Air
	place Place
	next  int // number of the next new client

	mu   sync.Mutex
	idle []*Client // they have leases; who waits longest is first
}

// serve has so many clients a second do something, until it is stopped and all are answered: half of them are new, a quarter extend what
// they have, and a quarter give it back.
func (h *half) serve(stop <-chan struct{}, rate int) {
	ctx, cancel := context.WithCancel(h.t.Context())
	defer cancel()
	var busy sync.WaitGroup
	defer busy.Wait()
	tick := time.NewTicker(time.Second / time.Duration(rate))
	defer tick.Stop()
	for ; ; h.next++ {
		select {
		case <-stop:
			return
		case <-tick.C:
		}
		do, c := h.arrive, h.air.Client(h.next, h.place)
		if h.next%4 >= 2 {
			if old := h.longest(); old != nil {
				do, c = []func(context.Context, *Client) error{h.extend, h.leave}[h.next%2], old
			}
		}
		busy.Go(func() {
			if err := do(ctx, c); err != nil {
				h.t.Error(err)
			}
		})
	}
}

// longest takes the client that has done nothing for the longest time.
func (h *half) longest() *Client {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.idle) == 0 {
		return nil
	}
	c := h.idle[0]
	h.idle = h.idle[1:]
	return c
}

func (h *half) rest(c *Client) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.idle = append(h.idle, c)
}

func (h *half) arrive(ctx context.Context, c *Client) error {
	if err := insist(ctx, c, (*Client).Acquire); err != nil {
		return err
	}
	h.has(c)
	h.rest(c)
	return nil
}

func (h *half) extend(ctx context.Context, c *Client) error {
	err := insist(ctx, c, (*Client).Renew, (*Client).Rebind)
	h.rest(c)
	return err
}

func (h *half) leave(ctx context.Context, c *Client) error {
	h.leaves(c)
	again := false
	err := insist(ctx, c, func(c *Client, ctx context.Context) error {
		if again { // the answer was lost, or who gave the lease no longer serves
			h.each(c, func(p netip.Prefix) { h.leases[p].rebound = true })
			if err := c.Rebind(ctx); err != nil {
				return err
			}
		}
		again = true
		return c.Release(ctx)
	})
	if err == nil {
		h.left(c)
	}
	return err
}

// insist has a client try something until a server answers, in one way after the other.
func insist(ctx context.Context, c *Client, ways ...func(*Client, context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	for i := 0; ; i++ {
		try, done := context.WithTimeout(ctx, 3*time.Second)
		err := ways[i%len(ways)](c, try)
		if done(); !errors.Is(err, ErrSilent) || ctx.Err() != nil {
			return err
		}
	}
}
