package mtls

import (
	"context"
	"crypto/x509"
	"errors"
	"sync"
	"time"
)

// endEvery is the pause between connections that are ended because their peers no longer pass: to connect again costs each a moment, and
// not all of them the same one.
const endEvery = 100 * time.Millisecond

// openConns are the connections whose handshake is done. Make it with newOpenConns.
type openConns struct {
	change chan struct{} // has room for one

	mu    sync.Mutex
	conns map[*Conn]struct{}
}

func newOpenConns() openConns {
	return openConns{change: make(chan struct{}, 1), conns: map[*Conn]struct{}{}}
}

func (o *openConns) add(c *Conn) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.conns[c] = struct{}{}
}

func (o *openConns) remove(c *Conn) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.conns, c)
}

// countClear counts the connections in clear text that others keep open: they would be cut off once TLS is required.
func (o *openConns) countClear(c *Credentials) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for conn := range o.conns {
		if conn.addr == "" && conn.port != HTTP && conn.Clear() {
			c.CountClear(conn.port, conn.RemoteAddr())
		}
	}
}

// recheck has Run look at every open connection again, because certificates or the mode have changed.
func (o *openConns) recheck() {
	select {
	case o.change <- struct{}{}:
	default: // it will
	}
}

// changed is told when the certificates of open connections are to be looked at again.
func (o *openConns) changed() <-chan struct{} { return o.change }

// endUnfit ends the connections that, by certificate or mode, would not be made today, one after the other.
func (o *openConns) endUnfit(ctx context.Context, c *Credentials) {
	o.mu.Lock()
	var unfit []*Conn
	for conn := range o.conns {
		if !c.fit(conn) {
			unfit = append(unfit, conn)
		}
	}
	o.mu.Unlock()
	if len(unfit) == 0 {
		return
	}
	c.log.Info("ending connections that the changed configuration or certificates do not allow", "connections", len(unfit))
	tick := time.NewTicker(endEvery)
	defer tick.Stop()
	for _, conn := range unfit {
		_ = conn.Close() // its user sees the error and connects again
		if conn.Clear() {
			continue // what is asked over it is refused already
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// fit reports whether a connection would be made today. One whose certificate has only expired, or not begun, goes on: otherwise a cluster
// whose certificates all end on one day would lose its leader on that day.
func (c *Credentials) fit(conn *Conn) bool {
	if conn.Clear() {
		dialled := conn.addr != ""
		switch mode := c.Mode(); {
		case conn.port == HTTP:
			return true
		case dialled:
			return !c.fallbacks.useTLS(mode, conn.addr)
		default:
			return mode != Required
		}
	}
	if len(conn.peer) == 0 {
		return true
	}
	usage := x509.ExtKeyUsageClientAuth
	if conn.addr != "" {
		usage = x509.ExtKeyUsageServerAuth
	}
	chains, err := verifySometime(conn.peer, c.store.Current().Authorities, usage)
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); err != nil && (!ok || invalid.Reason != x509.Expired) {
		return false
	}
	if c.checkChains(chains) != nil {
		return false
	}
	if conn.addr != "" {
		return true
	}
	r := c.rules.Load()
	i, _, err := identify(conn.peer[0], r.cluster, r.grants)
	return err == nil && i.equal(conn.identity)
}
