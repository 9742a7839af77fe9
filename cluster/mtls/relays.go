package mtls

import (
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/keyfile"
)

// CheckRelayAuthorities checks the certificate authorities for relays, given as the argument. It returns an error if a certificate
// from one of these authorities would also be valid on the cluster's ports.
func (c *Credentials) CheckRelayAuthorities(relays []*x509.Certificate) error {
	return checkSeparate(c.store.Current(), relays)
}

// checkSeparate returns an error if an authority of relays chains to an authority of the cluster. If an intermediate certificate
// between them is in none of the files, only checkChains can detect the link.
func checkSeparate(m *keyfile.Material, relays []*x509.Certificate) error {
	trusted := slices.Clone(m.CA)
	if chains, err := verifyOwn(m); err == nil {
		trusted = append(trusted, chains[0][1:]...)
	}
	for _, relay := range relays {
		if i := slices.IndexFunc(trusted, func(ca *x509.Certificate) bool { return certificate.LeadsTo(relay, ca) }); i >= 0 {
			return fmt.Errorf("the authority %q of tls.requestor_ca leads to %q, which the cluster trusts: a relay could become a node or an operator. "+
				"Use different authorities; below one root, name only the cluster's own intermediate in cluster.tls.ca", relay.Subject, trusted[i].Subject)
		}
	}
	return nil
}

// checkChains returns an error if a peer's verified chains contain a weak key or an authority of relays.
func (c *Credentials) checkChains(chains [][]*x509.Certificate) error {
	relays := c.relays()
	for _, link := range slices.Concat(chains...) {
		if slices.ContainsFunc(relays, func(relay *x509.Certificate) bool { return certificate.SameKey(relay, link) }) {
			return fmt.Errorf("%w: the certificate is from %q, an authority of relays (tls.requestor_ca)", ErrRole, link.Subject)
		}
	}
	return certificate.Strong(chains)
}
