package mtls

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"sync"
	"time"
)

// alertBadCertificate (RFC 8446 6.2) is what a node sends for a revoked certificate. An unknown authority and an expired certificate have
// other alerts.
const alertBadCertificate = tls.AlertError(42)

// refusalLasts is how long it counts that a node has refused the own certificate. Nodes dial each other more often.
const refusalLasts = 30 * time.Second

// dialled remembers what the connections to other nodes have shown about revocations. The zero value is ready for use.
type dialled struct {
	mu        sync.Mutex
	revoked   map[string]revokedNode // by the dialled address
	refused   *x509.Certificate      // the own certificate that a node has refused
	refusedAt time.Time
}

type revokedNode struct {
	chain []*x509.Certificate
	since time.Time
}

// noteChain records whether the node at addr has shown a revoked certificate.
func (d *dialled) noteChain(addr string, chain []*x509.Certificate, revoked bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !revoked {
		delete(d.revoked, addr)
	} else if known, ok := d.revoked[addr]; !ok || !known.chain[0].Equal(chain[0]) {
		if d.revoked == nil || len(d.revoked) >= maxFallbacks {
			d.revoked = map[string]revokedNode{}
		}
		d.revoked[addr] = revokedNode{chain, time.Now()}
	}
}

// noteRead records how the first read after a handshake has ended. The peer is verified by then, so no stranger can have sent an alert.
func (d *dialled) noteRead(own *x509.Certificate, err error) {
	// crypto/tls does not export the type of a received alert.
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" && op.Err.Error() == alertBadCertificate.Error() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.refused, d.refusedAt = own, time.Now()
	}
}

// NodeRevoked reports whether the node at addr (host:port, as dialled) is shut out, because the newest certificate that it has shown is
// revoked. since is when this side first refused it.
func (c *Credentials) NodeRevoked(addr string) (since time.Time, revoked bool) {
	c.dialled.mu.Lock()
	n := c.dialled.revoked[addr]
	c.dialled.mu.Unlock()
	return n.since, c.Mode() == Required && c.checkRevoked(n.chain) != nil
}

// OwnRevoked reports whether the own certificate is revoked, by this side's list or by that of a node which has lately refused it. A node
// is often shut out before the log has brought it its own revocation.
func (c *Credentials) OwnRevoked() bool {
	chain := c.store.Current().Chain
	c.dialled.mu.Lock()
	refused := chain[0].Equal(c.dialled.refused) && time.Since(c.dialled.refusedAt) < refusalLasts
	c.dialled.mu.Unlock()
	return c.Mode() == Required && (refused || c.checkRevoked(chain) != nil)
}
