package bulk

import "net/netip"

// refusedStrangers says that unknown requestors already have all connections that they may have.
const refusedStrangers = "stranger-limit"

// requestorKey says for which requestor a connection counts: a source address, or the names in a certificate that the policy knows.
type requestorKey struct {
	addr  netip.Addr
	names string
}

// identify moves a TCP connection to the requestor that its TLS certificate has named, or returns why there is no room there. In that case
// it counts as unknown until it is closed. So it does while it waits for a place.
func (a *admission) identify(c *conn, who identity) (why string) {
	w, why := a.move(c, who)
	if w != nil {
		return w.wait()
	}
	return why
}

// move is identify up to the wait.
func (a *admission) move(c *conn, who identity) (_ *waiter, why string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, open := a.conns[c]; !open {
		return nil, refusedLimit // it has made room meanwhile
	}
	if c.requestor == nil {
		return a.request(c, who, c.rules)
	}
	a.forget(c) // its own place is free for it
	if why = a.place(c, who, c.rules, false); why != "" {
		c.requestor = nil
		a.enter(c)
	}
	return nil, why
}

// enter counts an open TCP connection. mu is held.
func (a *admission) enter(c *conn) {
	a.conns[c] = struct{}{}
	if c.requestor == nil {
		a.strangers++
		c.server.metrics.strangers.Inc()
		return
	}
	c.requestor.connections++
	c.server.metrics.connections.Inc()
}
