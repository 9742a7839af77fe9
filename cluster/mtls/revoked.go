package mtls

import (
	"crypto/x509"
	"maps"
	"slices"
)

// Certificate returns the certificate that this side shows now.
func (c *Credentials) Certificate() *x509.Certificate { return c.store.Current().Chain[0] }

// checkRevoked returns an error that wraps certificate.ErrRevoked if the CRL file or Config.Revoked has a peer's certificate. chain begins
// with that certificate, and has those that lead from it to an authority.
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

// EndRevoked closes the connections whose peer's certificate is revoked, at once and in both directions. Call it when Config.Revoked has
// changed its answers.
func (c *Credentials) EndRevoked() {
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
