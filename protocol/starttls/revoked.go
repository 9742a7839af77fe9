package starttls

import (
	"context"
	"crypto/x509"
	"sync"
)

// watched is the open connections that end when their requestor's certificate is revoked. The zero value is ready for use.
type watched struct {
	mu    sync.Mutex
	conns map[*watch]struct{}
}

type watch struct {
	chain []*x509.Certificate
	end   func(why error)
}

// RefuseRevoked makes handshakes fail if revoked returns an error for the requestor's certificate, as they do for one in Files.CRL. Call
// it before the first handshake.
func (c *Credentials) RefuseRevoked(revoked func(*x509.Certificate) error) { c.revoked = revoked }

// checkRevoked returns why the requestor that has shown this chain is refused; nil if it is not revoked.
func (c *Credentials) checkRevoked(chain []*x509.Certificate) error {
	if err := c.store.Current().CRLs.Check(chain); err != nil || c.revoked == nil {
		return err
	}
	return c.revoked(chain[0])
}

// OnRevoked calls end if the certificate of a connection's requestor is revoked before ctx ends. end must not block, and may be called
// more than once.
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
	if err := c.checkRevoked(w.chain); err != nil { // since the handshake looked
		end(err)
	}
}

// EndRevoked ends the connections of OnRevoked whose certificates are revoked. Call it when the function of RefuseRevoked has changed its
// answers; a changed CRL file needs no call.
func (c *Credentials) EndRevoked() {
	c.open.mu.Lock()
	defer c.open.mu.Unlock()
	for w := range c.open.conns {
		if err := c.checkRevoked(w.chain); err != nil {
			w.end(err)
		}
	}
}
