package starttls

import (
	"crypto/x509"

	"github.com/leasehold/leasehold/internal/keyfile"
)

// Files is where the server's side of TLS comes from. All are PEM.
type Files struct {
	Certificate string // the server's certificate, then what leads from it to its root
	Key         string // its private key
	RequestorCA string // the authorities whose certificates requestors must show
	CRL         string // their revocation lists, also in DER; empty: none
}

func (f Files) open(check func(*keyfile.Material) error) (*keyfile.Store, error) {
	return keyfile.Open(keyfile.Files{Certificate: f.Certificate, Key: f.Key, CA: f.RequestorCA, CRL: f.CRL,
		Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, Check: check})
}
