package mtls

import (
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/keyfile"
)

// NotAfter returns the earliest expiry time in the chain from the local certificate to its root.
func (c *Credentials) NotAfter() time.Time {
	m := c.store.Current()
	if chains, err := verifyOwn(m); err == nil {
		return certificate.FirstEnd(chains[0])
	}
	if m.CANotAfter.Before(m.NotAfter) {
		return m.CANotAfter
	}
	return m.NotAfter
}

// verifyOwn verifies the chain of the local certificate, even if the certificate has expired or is not valid yet.
func verifyOwn(m *keyfile.Material) ([][]*x509.Certificate, error) {
	at := time.Now()
	if at.Before(m.NotBefore) {
		at = m.NotBefore
	}
	if !at.Before(m.NotAfter) {
		at = m.NotAfter.Add(-time.Second)
	}
	return verify(m.Chain, m.Authorities, x509.ExtKeyUsageClientAuth, at)
}

// checkOwn returns an error if the files are readable but unfit for a node: it would refuse all other nodes, or be refused by
// them.
func (c *Credentials) checkOwn(m *keyfile.Material) error {
	_, err := verifyOwn(m)
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); err != nil && (!ok || invalid.Reason != x509.Expired) {
		return fmt.Errorf("the certificate leads to none of the authorities of the cluster: %w", err)
	}
	r := c.rules.Load()
	switch own, ok, err := identify(m.Certificate.Leaf, r.cluster, r.grants); {
	case err != nil:
		return err
	case !ok:
		return fmt.Errorf("%w: the certificate names none, and access grants it none", ErrRole)
	case own.Role != Node:
		return fmt.Errorf("%w: a node needs a certificate with the role node, and this is for %s", ErrRole, own)
	}
	return nil
}
