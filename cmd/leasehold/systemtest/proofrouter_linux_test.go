package systemtest

import (
	"context"
	"encoding/binary"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// proofRoute is a delegated prefix as the cluster has told it.
type proofRoute struct {
	client      uint32
	transaction time.Time // the client's last transaction was not before
	until       time.Time // when a relay has counted its lifetime down
}

// proofRouter is a relay that subscribes to the prefixes of a DHCPv6 site. The judge sees each end, and each prefix that a bulk answer lacks.
type proofRouter struct {
	*proofLab
	site  *proofSite
	query requestor.Query

	mu     sync.Mutex
	routes map[netip.Addr]proofRoute
	losses map[uint32]int // by client: how often a route has ended, or had run out when it was told again
}

func (l *proofLab) startRouter(s *proofSite) *proofRouter {
	r := &proofRouter{proofLab: l, site: s, routes: map[netip.Addr]proofRoute{}, losses: map[uint32]int{},
		query: requestor.Query{Type: dhcpv6.QueryByLinkAddress, LinkAddress: s.link.Next(), BaseTime: true}}
	config := nsRequestor(l.relay)
	config.MaxBackoff = time.Second
	l.startWork(func(ctx context.Context) {
		if err := requestor.Watch(ctx, r.listNodes(), config, requestor.ActiveQuery{Query: r.query, Full: true}, r.applyEvent); ctx.Err() == nil {
			l.t.Errorf("the subscription ended: %v", err)
		}
	})
	l.startWork(func(ctx context.Context) {
		for historyPause(ctx, 500*time.Millisecond) {
			r.fetchPrefixes(ctx)
		}
	})
	return r
}

func (r *proofRouter) listNodes() []string {
	return []string{r.Nodes[0].Leasequery, r.Nodes[1].Leasequery, r.Nodes[2].Leasequery}
}

func clientOfDUID(duid []byte) uint32 { return binary.BigEndian.Uint32(duid[len(duid)-4:]) }

func (r *proofRouter) applyEvent(e *requestor.Event) error {
	if e.Kind != requestor.EventChange {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	client := clientOfDUID(e.Client.DUID)
	transaction := time.Date(2000, 1, 1, 0, 0, int(e.BaseTime-e.Client.LastTransaction)-1, 0, time.UTC) // both are in whole seconds
	for _, p := range e.Client.Prefixes {
		address := p.Prefix.Addr()
		r.judge.noteEvent(r.site, address, "%s tells: client %08x, valid %d s, last transaction %d s ago", e.Server, client, p.Valid, e.Client.LastTransaction)
		old := r.routes[address]
		if old.client == client && (p.Valid == 0 || time.Now().After(old.until)) {
			r.losses[client]++
		}
		switch {
		case p.Valid > 0:
			route := proofRoute{client, transaction, time.Now().Add(time.Duration(p.Valid) * time.Second)}
			if len(e.Client.Prefixes) > 1 { // the transaction may have been about another prefix
				route.transaction = old.transaction
			}
			r.routes[address] = route
		case old.client == client:
			r.judge.judgeEnd("an end from "+e.Server, address, client, old.transaction)
			delete(r.routes, address)
		}
	}
	return nil
}

// copyRoutes returns the routes that have had no end, also those that have run out.
func (r *proofRouter) copyRoutes() map[netip.Addr]proofRoute {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.routes)
}

func (r *proofRouter) countLosses(client uint32) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.losses[client]
}

// fetchPrefixes returns the client of each prefix by a bulk query, or nil if no node has answered.
func (r *proofRouter) fetchPrefixes(ctx context.Context) map[netip.Addr]uint32 {
	known, listed := r.copyRoutes(), map[netip.Addr]uint32{}
	if requestor.QueryAny(ctx, r.listNodes(), nsRequestor(r.relay), r.query, func(c *requestor.Client) error {
		for _, p := range c.Prefixes {
			listed[p.Prefix.Addr()] = clientOfDUID(c.DUID)
		}
		return nil
	}) != nil {
		return nil
	}
	for address, route := range known {
		if listed[address] != route.client {
			r.judge.judgeEnd("a bulk answer lacks a prefix", address, route.client, route.transaction)
		}
	}
	return listed
}
