package ui

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	"github.com/leasehold/leasehold/internal/dnscache"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	callTimeout  = 8 * time.Second         // the timeout of a call to one node; a search may take 5 s
	refreshAfter = 1500 * time.Millisecond // an HTTP request starts a refresh if the view is older than this
	refreshWait  = 100 * time.Millisecond  // how long a request waits for a refresh, unless the view is older than maxViewAge
	maxViewAge   = 6 * time.Second         // a view that is older than this is not shown as current
	maxListAge   = 3 * time.Second         // how long a list is cached for all browser tabs
)

// view is the state of the cluster as the nodes reported it at one time. All browser tabs share it, and it never changes.
type view struct {
	overview *adminv1.Overview // nil if no node has answered
	err      error             // why no node has answered
	since    time.Time         // when the nodes stopped answering; used only with err
	relays   relayList         // empty if no node has returned the list of relays
	counts   relayCounts
	at       time.Time
	role     string        // the role in the certificate that the UI presents to nodes; empty without TLS
	replaced chan struct{} // closed when there is a newer view
}

// cluster fetches and caches the state of the cluster. It calls the nodes only when a page is requested.
type cluster struct {
	cfg             Config
	refreshRequests chan struct{}
	names           dnscache.Cache
	relays          cachedList[relayList]
	links           cachedList[[]*adminv1.LinkCount]

	mu     sync.Mutex
	newest *view
	nodes  []string // the nodes' addresses; the node that answered last comes first
}

func newCluster(cfg Config) *cluster {
	return &cluster{cfg: cfg, refreshRequests: make(chan struct{}, 1), nodes: cfg.Nodes, newest: &view{replaced: make(chan struct{})}}
}

func (c *cluster) newCall() (_ *cli.AdminCall, err error) {
	c.mu.Lock()
	call := &cli.AdminCall{Cluster: c.nodes, Timeout: callTimeout, Names: &c.names}
	c.mu.Unlock()
	if c.cfg.Credentials != nil {
		call.As, err = c.cfg.Credentials()
	}
	return call, err
}

// run fetches a new view whenever one is requested, until ctx ends.
func (c *cluster) run(ctx context.Context) {
	for {
		select {
		case <-c.refreshRequests:
		case <-ctx.Done():
			return
		}
		next := c.fetchView(ctx)
		select {
		case <-c.refreshRequests: // the new view also serves the requests that arrived meanwhile
		default:
		}
		c.mu.Lock()
		last := c.newest
		if next.overview != nil {
			c.nodes = nodesOf(next.overview, c.cfg.Nodes)
		} else if len(c.nodes) > 1 {
			c.nodes = slices.Concat(c.nodes[1:], c.nodes[:1]) // the first may accept calls and never answer
		}
		if next.err != nil && last.err != nil {
			next.since = last.since
		}
		c.newest = next
		c.mu.Unlock()
		close(last.replaced)
	}
}

func (c *cluster) fetchView(ctx context.Context) *view {
	v := &view{since: time.Now(), replaced: make(chan struct{})}
	call, err := c.newCall()
	if err == nil {
		var listing sync.WaitGroup
		listing.Go(func() { v.relays, _ = c.relays.get(ctx, c, fetchRelays) }) // after an error no relay counts as served, and the Relays page shows the error
		v.overview, err = nodeclient.GetOverviewWithHistory(ctx, call)
		listing.Wait()
		v.counts = countRelays(v.overview, v.relays)
	}
	if call.As != nil {
		if own, err := call.As.Own(); err == nil {
			v.role = string(own.Role)
		}
	}
	v.err, v.at = err, time.Now()
	return v
}

// nodesOf returns the node addresses to call: first the cluster's members, then the addresses that the user gave. So the page keeps working if a
// given node fails. The node that sent the overview o comes first, because charts and events would change with another node.
func nodesOf(o *adminv1.Overview, given []string) (nodes []string) {
	for _, n := range o.GetStatus().GetNodes() {
		if n.GetName() == o.GetNode() {
			nodes = slices.Insert(nodes, 0, n.GetGrpcAddress())
		} else {
			nodes = append(nodes, n.GetGrpcAddress())
		}
	}
	for _, address := range given {
		if !slices.Contains(nodes, address) {
			nodes = append(nodes, address)
		}
	}
	return nodes
}

// view returns a current view. If the nodes are slow, it returns the last view for up to maxViewAge, and after that a view with an error.
func (c *cluster) view(ctx context.Context) *view {
	c.mu.Lock()
	last := c.newest
	c.mu.Unlock()
	age, wait := time.Since(last.at), refreshWait
	if age < refreshAfter {
		return last
	}
	select {
	case c.refreshRequests <- struct{}{}:
	default:
	}
	if age > maxViewAge {
		wait = callTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	select {
	case <-last.replaced:
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.newest
	case <-ctx.Done():
		if age > maxViewAge && last.err == nil {
			return &view{err: errors.New("the nodes do not answer in time"), since: time.Now().Add(-wait), at: time.Now(), role: last.role}
		}
		return last
	}
}

// cachedList caches a list from the cluster for maxListAge. All browser tabs share the list, so only one request has to fetch it.
type cachedList[T any] struct {
	mu    sync.Mutex
	value T
	err   error
	at    time.Time
}

func (s *cachedList[T]) get(ctx context.Context, c *cluster, fetch func(context.Context, *cli.AdminCall) (T, error)) (T, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.at) > maxListAge {
		var call *cli.AdminCall
		if call, s.err = c.newCall(); s.err == nil {
			s.value, s.err = fetch(ctx, call)
		}
		if ctx.Err() == nil { // do not cache the error of a cancelled request
			s.at = time.Now()
		}
	}
	return s.value, s.err
}
