package bulk

import "net/netip"

// refusedStrangers says that unknown requestors already have all connections that they may have.
const refusedStrangers = "stranger-limit"

// requestorKey says for which requestor a connection counts: a source address, or the names in a certificate that the policy knows.
type requestorKey struct {
	addr  netip.Addr
	names string
}

// identify moves a TCP connection from the unknown requestors to the requestor that its TLS certificate has named, or
// returns why there is no room there. In that case it counts as unknown again until it is closed.
func (a *admission) identify(c *conn, who identity) (why string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, open := a.conns[c]; !open {
		return refusedLimit // it has made room meanwhile
	}
	a.forget(c) // its own place is free for it
	r, why := a.place(who.key, who.entry, c.rules)
	c.requestor, c.entry, c.names = r, who.entry, who.names
	a.enter(c)
	return why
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
