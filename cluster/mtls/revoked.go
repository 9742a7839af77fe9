package mtls

import (
	"crypto/x509"
	"maps"
	"slices"
)

// Certificate returns the local certificate that is currently presented to peers.
func (c *Credentials) Certificate() *x509.Certificate { return c.store.Current().Chain[0] }

// checkRevoked returns an error that wraps certificate.ErrRevoked if the CRL file or Config.Revoked lists a peer's certificate.
// chain is the peer's certificate, followed by its intermediate certificates.
func (c *Credentials) checkRevoked(chain []*x509.Certificate) error {
	if len(chain) == 0 {
		return nil
	}
	if err := c.store.Current().CRLs.Check(chain); err != nil || c.revoked == nil {
		return err
	}
	r := c.rules.Load()
	i, _, _ := identify(chain[0], r.cluster, r.grants) // a certificate without a role is refused elsewhere
	return c.revoked(chain[0], i.Role)
}

// EndRevoked immediately closes all incoming and outgoing connections whose peer has a revoked certificate. Call EndRevoked
// whenever the callback Config.Revoked begins to reject a different set of certificates.
func (c *Credentials) EndRevoked() {
	c.revocations.Add(1)
	c.open.mu.Lock()
	conns := slices.Collect(maps.Keys(c.open.conns))
	c.open.mu.Unlock()
	for _, conn := range conns {
		if err := c.checkRevoked(conn.peer); err != nil {
			c.log.Warn("ending a connection", "port", string(conn.port), "peer", conn.RemoteAddr().String(), "error", err)
			_ = conn.Close() // its user sees the error
		}
	}
}

// RevocationChanges counts the calls of EndRevoked. A certificate that was not revoked need not be checked again until this number changes.
func (c *Credentials) RevocationChanges() uint64 { return c.revocations.Load() }

// CheckRevoked returns an error if the peer's certificate is revoked now, or one in the chains of others, on whose behalf the peer calls.
func (c *Conn) CheckRevoked(others ...[]*x509.Certificate) error {
	for _, other := range others {
		if err := c.credentials.checkRevoked(other); err != nil {
			return err
		}
	}
	return c.credentials.checkRevoked(c.peer)
}

// PeerChain returns the peer's certificate and those that it has sent with it. The caller must not change the slice.
func (c *Conn) PeerChain() []*x509.Certificate { return c.peer }
