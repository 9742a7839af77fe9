package starttls

import (
	"context"
	"crypto/x509"
	"sync"
)

// watched is the set of open connections that must end when their requestor's certificate is revoked. The zero value is ready for use.
type watched struct {
	mu    sync.Mutex
	conns map[*watch]struct{}
}

type watch struct {
	chain []*x509.Certificate
	end   func(why error)
}

// RefuseRevoked sets a callback that checks requestors' certificates for revocation, in addition to Files.CRL. If the callback returns an
// error, the handshake fails. Call RefuseRevoked before the first handshake.
func (c *Credentials) RefuseRevoked(revoked func(*x509.Certificate) error) { c.revoked = revoked }

// checkRevoked returns why the requestor that has shown this chain is refused; nil if it is not revoked.
func (c *Credentials) checkRevoked(chain []*x509.Certificate) error {
	if err := c.store.Current().CRLs.Check(chain); err != nil || c.revoked == nil {
		return err
	}
	return c.revoked(chain[0])
}

// OnRevoked registers a callback (the argument "end") for the connection conn. The callback is called if the requestor's certificate is
// revoked before ctx ends. The callback must not block, and may be called more than once.
func (c *Credentials) OnRevoked(ctx context.Context, conn *Conn, end func(why error)) {
	w, open := &watch{conn.State().PeerCertificates, end}, &c.open
	open.mu.Lock()
	defer open.mu.Unlock()
	if open.conns == nil {
		open.conns = map[*watch]struct{}{}
	}
	open.conns[w] = struct{}{}
	context.AfterFunc(ctx, func() {
		open.mu.Lock()
		defer open.mu.Unlock()
		delete(open.conns, w)
	})
	if err := c.checkRevoked(w.chain); err != nil { // it may have been revoked since the handshake
		end(err)
	}
}

// EndRevoked checks the certificates of all connections that were registered with OnRevoked. For each revoked certificate, it calls the
// callback that was registered for the connection. Call EndRevoked whenever the callback of RefuseRevoked may have begun to reject more
// certificates. A reload of the CRL file calls EndRevoked automatically.
func (c *Credentials) EndRevoked() {
	c.open.mu.Lock()
	defer c.open.mu.Unlock()
	for w := range c.open.conns {
		if err := c.checkRevoked(w.chain); err != nil {
			w.end(err)
		}
	}
}
