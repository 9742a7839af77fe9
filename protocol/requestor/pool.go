package requestor

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// Connections is a pool that keeps connections to servers open between queries. Many servers allow only a few connections, and RFC 5460
// allows consecutive queries on one connection. To share the pool between queries, set Config.Keep to it. Close the pool after the last
// query. The pool is safe for concurrent use. Each connection runs one query at a time, and the pool opens a new connection if none is
// free. The zero value is ready to use.
type Connections struct {
	mu     sync.Mutex
	idle   map[string]*Conn // at most one idle connection for each address
	single map[string]bool  // addresses of servers that do not answer a second query
}

// Reach opens a connection to the server in advance, so that the next query need not wait for a connection. It opens none if the pool
// already has an idle connection to that server. It returns an error if the server cannot be reached.
func (k *Connections) Reach(ctx context.Context, server string, config Config) error {
	config = config.withDefaults()
	all, err := newServers([]string{server}, config)
	if err != nil {
		return err
	}
	if err := all[0].lookUp(ctx, config); err != nil {
		return err
	}
	var errs []error
	for _, t := range all[0].targets {
		c, _, err := k.connect(ctx, t, config, func() {}, false)
		if err == nil {
			k.give(c)
			return nil
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// Close closes the idle connections. The pool stays usable: later queries open new connections.
func (k *Connections) Close() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	var errs []error
	for _, c := range k.idle {
		errs = append(errs, c.Close())
	}
	k.idle = nil
	return errors.Join(errs...)
}

// connect returns a connection to t, and whether a query was already sent on it. A subscription always gets an unused connection. k may be
// nil.
func (k *Connections) connect(ctx context.Context, t *target, config Config, heard func(), subscription bool) (c *Conn, used bool, err error) {
	config.asked = t.asked
	if c = k.take(t.address, subscription); c != nil {
		c.config, c.heard = config, heard
		return c, c.asked > 0, nil
	}
	c, err = connect(ctx, t.address, config, heard)
	return c, false, err
}

// take removes the idle connection to an address from the pool and returns it, or nil. If unused is true, it takes only a connection that
// has had no query.
func (k *Connections) take(address string, unused bool) *Conn {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	c := k.idle[address]
	if c == nil || unused && c.asked > 0 {
		return nil
	}
	delete(k.idle, address)
	return c
}

// give returns a connection to the pool after a query, or closes it if it cannot be kept.
func (k *Connections) give(c *Conn) {
	if k != nil && !c.broken {
		k.mu.Lock()
		defer k.mu.Unlock()
		if !k.single[c.server] && k.idle[c.server] == nil {
			if k.idle == nil {
				k.idle = map[string]*Conn{}
			}
			k.idle[c.server] = c
			return
		}
	}
	// Its answers are complete, or it has failed: an error from Close does not matter.
	_ = c.Close()
}

// query asks the server t over one of the connections. x is the exchange; it is nil when there is no connection.
func (k *Connections) query(ctx context.Context, t *target, config Config, heard func(), q Query, each func([]byte, *Client) error) (x *exchange, err error) {
	for {
		c, used, err := k.connect(ctx, t, config, heard, false)
		if err != nil {
			return nil, err
		}
		x, err = c.ask(ctx, q)
		if err == nil {
			err = x.run(ctx, each)
		}
		k.give(c)
		answered := err == nil || x != nil && x.replied || ctx.Err() != nil
		switch {
		case answered:
		case used && errors.Is(err, ErrIncomplete): // the server closed it after the last answer, which is allowed
			continue
		case used && errors.Is(err, ErrStalled):
			k.isSingle(t.address)
			continue
		case errors.Is(err, ErrIncomplete):
			err = fmt.Errorf("%w: %w", ErrTurnedAway, err)
		}
		return x, err
	}
}

// isSingle records that a server answers only one query on each connection.
func (k *Connections) isSingle(address string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.single == nil {
		k.single = map[string]bool{}
	}
	k.single[address] = true
}
