package certificate

import (
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// ErrRevoked says that a certificate is revoked: by a CRL, or by the cluster's own list.
var ErrRevoked = errors.New("the certificate is revoked")

// removeFromCRL is the reason of an entry that takes a revocation back (RFC 5280 5.3.1).
const removeFromCRL = 8

// CRLs is the certificates that revocation lists (RFC 5280 5) name. The zero value has none.
type CRLs struct{ revoked map[issuerAndSerial]struct{} }

type issuerAndSerial struct{ issuer, serial string }

// NewCRLs checks that one of the authorities has signed each list. A list whose next update is overdue still counts.
func NewCRLs(lists []*x509.RevocationList, authorities []*x509.Certificate) (CRLs, error) {
	revoked := map[issuerAndSerial]struct{}{}
	for _, l := range lists {
		if !slices.ContainsFunc(authorities, func(ca *x509.Certificate) bool { return l.CheckSignatureFrom(ca) == nil }) {
			return CRLs{}, fmt.Errorf("the CRL of %q is signed by none of the authorities", l.Issuer)
		}
		issuer := string(l.RawIssuer)
		for _, e := range l.RevokedCertificateEntries {
			if e.ReasonCode != removeFromCRL {
				revoked[issuerAndSerial{issuer, e.SerialNumber.Text(16)}] = struct{}{}
			}
		}
	}
	return CRLs{revoked}, nil
}

// Equal reports whether both name the same certificates.
func (l CRLs) Equal(other CRLs) bool { return maps.Equal(l.revoked, other.revoked) }

// Check returns an error that wraps ErrRevoked if a list names one of the certificates.
func (l CRLs) Check(chain []*x509.Certificate) error {
	if len(l.revoked) == 0 {
		return nil
	}
	for _, c := range chain {
		if _, ok := l.revoked[issuerAndSerial{string(c.RawIssuer), c.SerialNumber.Text(16)}]; ok {
			return fmt.Errorf("%w: the CRL of %q has %q, serial number %X", ErrRevoked, c.Issuer, c.Subject, c.SerialNumber)
		}
	}
	return nil
}
