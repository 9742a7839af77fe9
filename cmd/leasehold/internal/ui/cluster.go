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
	callTimeout = 8 * time.Second         // for one node; a search may take 5 s
	viewAge     = 1500 * time.Millisecond // after which the next request has the nodes asked again
	viewWait    = 100 * time.Millisecond  // how long that request waits for them, if the last view is recent enough
	viewTooOld  = 6 * time.Second         // to be shown as current
	listAge     = 3 * time.Second         // of a list that all tabs share
)

// view is what the cluster has said of itself at one time. All tabs share it, and it never changes.
type view struct {
	overview *adminv1.Overview // nil: no node has answered
	err      error             // then: why
	since    time.Time         // and since when
	relays   relayList         // empty if no node has listed them
	tally    tally
	at       time.Time
	role     string // of the page's certificate; empty in clear text
	replaced chan struct{}
}

// cluster asks the nodes, but only while somebody looks.
type cluster struct {
	cfg    Config
	wanted chan struct{}
	names  dnscache.Cache
	relays shared[relayList]
	links  shared[[]*adminv1.LinkCount]

	mu     sync.Mutex
	newest *view
	nodes  []string // the one that has answered last comes first
}

func newCluster(cfg Config) *cluster {
	return &cluster{cfg: cfg, wanted: make(chan struct{}, 1), nodes: cfg.Nodes, newest: &view{replaced: make(chan struct{})}}
}

// call prepares a call to the nodes.
func (c *cluster) call() (_ *cli.AdminCall, err error) {
	c.mu.Lock()
	call := &cli.AdminCall{Cluster: c.nodes, Timeout: callTimeout, Names: &c.names}
	c.mu.Unlock()
	if c.cfg.Credentials != nil {
		call.As, err = c.cfg.Credentials()
	}
	return call, err
}

// run makes a new view whenever one is wanted, until ctx ends.
func (c *cluster) run(ctx context.Context) {
	for {
		select {
		case <-c.wanted:
		case <-ctx.Done():
			return
		}
		next := c.ask(ctx)
		select {
		case <-c.wanted: // those requests get this one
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

func (c *cluster) ask(ctx context.Context) *view {
	v := &view{since: time.Now(), replaced: make(chan struct{})}
	call, err := c.call()
	if err == nil {
		var listing sync.WaitGroup
		listing.Go(func() { v.relays, _ = c.relays.get(ctx, c, askRelays) }) // then no relay counts as served; the page of relays has the error
		v.overview, err = nodeclient.GetOverviewWithHistory(ctx, call)
		listing.Wait()
		v.tally = newTally(v.overview, v.relays)
	}
	if call.As != nil {
		if own, err := call.As.Own(); err == nil {
			v.role = string(own.Role)
		}
	}
	v.err, v.at = err, time.Now()
	return v
}

// nodesOf returns the addresses to ask: the members, so that the page outlives the node that it was given, and last those that it was given.
// The node that has answered stays first, because each node has its own charts and events.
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

// view returns a current view. If the nodes are slow, the last one serves for a few seconds; after that nothing is known.
func (c *cluster) view(ctx context.Context) *view {
	c.mu.Lock()
	last := c.newest
	c.mu.Unlock()
	age, wait := time.Since(last.at), viewWait
	if age < viewAge {
		return last
	}
	select {
	case c.wanted <- struct{}{}:
	default:
	}
	if age > viewTooOld {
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
		if age > viewTooOld && last.err == nil {
			return &view{err: errors.New("the nodes do not answer in time"), since: time.Now().Add(-wait), at: time.Now(), role: last.role}
		}
		return last
	}
}

// shared is a list that one request fetches for all tabs.
type shared[T any] struct {
	mu    sync.Mutex
	value T
	err   error
	at    time.Time
}

func (s *shared[T]) get(ctx context.Context, c *cluster, fetch func(context.Context, *cli.AdminCall) (T, error)) (T, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.at) > listAge {
		var call *cli.AdminCall
		if call, s.err = c.call(); s.err == nil {
			s.value, s.err = fetch(ctx, call)
		}
		if ctx.Err() == nil { // else the error is this tab's own
			s.at = time.Now()
		}
	}
	return s.value, s.err
}
