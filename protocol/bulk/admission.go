package bulk

import (
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/protocol/active"
)

// Reasons for closing a new connection without an answer.
const (
	refusedStranger  = "stranger"
	refusedLimit     = "limit"
	refusedRequestor = "requestor-limit"
	refusedDraining  = "draining"
	refusedStarting  = "starting"
	refusedSocket    = "socket"
)

// maxLingering is how many evicted connections may wait for their requestors to close them. Each still uses a file descriptor.
const maxLingering = 32

// requestor counts the connections, queries and subscriptions of one source address, or of one set of certificate names.
type requestor struct {
	key           requestorKey
	connections   int                          // guarded by admission.mu
	subscribers   int                          // how many of these have a subscription
	queries       atomic.Pointer[tokens]       // semaphore for MaxQueriesPerRequestor, served in order
	waiting       atomic.Int32                 // the number of queries that wait for a token
	limiter       atomic.Pointer[rate.Limiter] // nil if the requestor has no rate limit
	subscriptions active.Share
}

// admission decides which connections may be open (RFC 5460 7.1).
type admission struct {
	mu          sync.Mutex
	closed      bool
	admitted    uint64
	conns       map[*conn]struct{}
	strangers   int                // how many of conns are from unknown addresses
	subscribers int                // how many have a subscription. They have a limit of their own, and leave the places to queries
	leaving     map[*conn]struct{} // evicted connections that have not ended yet
	requestors  map[requestorKey]*requestor
	turned      map[net.Conn]struct{} // sockets of unknown addresses that are being sent a refusal
	queue       queue
	checked     time.Time // when checkSubscribers last queried the kernel about the subscribers' sockets
}

// admit creates a connection for an accepted socket, or returns the reason for refusing it. If it returns a waiter, the connection must
// wait for a free slot. A connection from an unknown address has no policy entry, and may only present a certificate.
func (a *admission) admit(s *Server, socket net.Conn, peer netip.AddrPort) (c *conn, w *waiter, why string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	by := s.rules.Load() // under mu, so that Reconfigure sees every waiter that was admitted under older rules
	entry, known := by.policy.Lookup(peer.Addr())
	switch {
	case a.closed:
		return nil, nil, refusedDraining
	case !known && a.strangers >= by.config.TLS.MaxStrangers:
		return nil, nil, refusedStrangers
	}
	c = newConn(s, socket, peer, entry, by)
	a.admitted++
	c.number = a.admitted
	if !known {
		a.enter(c)
	} else if w, why = a.request(c, identity{key: requestorKey{addr: peer.Addr()}, entry: entry}, by); why != "" {
		c.cancel()
		return nil, nil, why
	}
	s.serving.Add(1) // under mu, so that no connection is added once Drain waits
	return c, w, ""
}

// place counts c among the connections of a requestor, or returns why there is no room. At a limit, the connection that has been idle or
// silent for longest is evicted: one of the same requestor for the requestor's limit, any for BULK_LQ_MAX_CONNS. A connection in the middle
// of a message counts as idle, or half a message would hold a slot for BULK_LQ_DATA_TIMEOUT. patient is true if c can wait. mu is held.
func (a *admission) place(c *conn, who identity, by *rules, patient bool) (why string) {
	r := a.requestors[who.key]
	if r == nil {
		r = &requestor{key: who.key}
	}
	r.limit(who.entry, &by.config)
	if r.full(who, by) && !a.makeRoom(r, by, patient) {
		return refusedRequestor
	}
	if len(a.conns)-a.strangers-a.subscribers >= by.config.MaxConnections && !a.makeRoom(nil, by, patient) {
		return refusedLimit
	}
	a.requestors[who.key] = r
	a.forget(c) // c may have been counted as a stranger
	c.requestor, c.entry, c.names = r, who.entry, who.names
	a.enter(c)
	return ""
}

// full reports whether a requestor has reached its limit of connections. Its subscriptions count only toward a limit that was set for it, or is
// below the node's. admission.mu is held.
func (r *requestor) full(who identity, by *rules) bool {
	own := orDefault(who.entry.MaxConnections, by.config.MaxConnectionsPerRequestor)
	if who.entry.MaxConnections > 0 || own < by.config.MaxConnections {
		return r.connections >= own
	}
	return r.connections-r.subscribers >= own
}

// countSubscriber gives the place of a connection that has got a subscription to the next one. The connection ends with the subscription.
func (a *admission) countSubscriber(c *conn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, open := a.conns[c]; open && !c.subscriber {
		c.subscriber = true
		a.subscribers++
		c.requestor.subscribers++
		a.queue.check()
	}
}

// makeRoom closes the TCP connection that has been idle or silent for longest, of one requestor if r is not nil. mu is held.
func (a *admission) makeRoom(r *requestor, by *rules, patient bool) bool {
	if r != nil && r.subscribers > 0 {
		a.checkSubscribers()
	}
	for {
		var longest *conn
		var since time.Time
		for c := range a.conns {
			if c.requestor == nil || r != nil && c.requestor != r || r == nil && c.subscriber {
				continue // closing a stranger or a subscriber frees no slot of the node
			}
			at, ok := c.spare(patient)
			if !ok || longest != nil && (at.After(since) || at.Equal(since) && c.number > longest.number) {
				continue
			}
			longest, since = c, at
		}
		if longest == nil {
			return false
		}
		// Evicted connections wait a little for their requestors to close. Limit their number, or a flood of new connections would leave too many.
		if longest.evict(len(a.leaving) >= min(by.config.MaxConnections, maxLingering)) || longest.abandon() {
			a.forget(longest)
			a.leaving[longest] = struct{}{}
			return true
		}
	}
}

// remove forgets a TCP connection that has ended.
func (a *admission) remove(c *conn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.leaving, c)
	a.forget(c)
	a.queue.check()
}

// forget takes c out of the counts of TCP connections, once. mu is held.
func (a *admission) forget(c *conn) {
	if _, ok := a.conns[c]; !ok {
		return
	}
	delete(a.conns, c)
	if c.requestor == nil {
		a.strangers--
		c.server.metrics.strangers.Dec()
		return
	}
	c.server.metrics.connections.Dec()
	if c.subscriber {
		a.subscribers--
		c.requestor.subscribers--
	}
	if c.requestor.connections--; c.requestor.connections == 0 && !c.requestor.limited() {
		delete(a.requestors, c.requestor.key)
	}
}

// close stops admitting TCP connections, and refuses the waiting ones.
func (a *admission) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	for i := len(a.queue.waiters) - 1; i >= 0; i-- {
		a.release(i, refusedDraining)
	}
	for socket := range a.turned {
		_ = socket.Close() // the goroutine that uses it sees that it is closed
	}
}

// Connection describes an open TCP connection from a requestor that is listed in the policy.
type Connection struct {
	Address    netip.Addr
	Names      []string // the names in the requestor's TLS certificate
	Subscribed bool
}

// Connections returns the open connections of known requestors, in no particular order.
func (s *Server) Connections() (all []Connection) {
	s.admission.each(func(c *conn) {
		if c.requestor != nil {
			all = append(all, Connection{c.peer.Addr(), c.names, c.subscribed()})
		}
	})
	return all
}

// each calls f for every open TCP connection.
func (a *admission) each(f func(*conn)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for c := range a.conns {
		f(c)
	}
}
