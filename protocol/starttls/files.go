package starttls

import (
	"crypto/x509"

	"github.com/leasehold/leasehold/internal/keyfile"
)

// Files names the PEM files for the server's side of TLS.
type Files struct {
	Certificate string // file with the server's certificate, followed by any intermediate certificates
	Key         string // file with the certificate's private key
	RequestorCA string // file with the CA certificates that verify requestors
	CRL         string // optional file with the certificate revocation lists of the CAs in RequestorCA, in PEM or DER
}

func (f Files) open(check func(*keyfile.Material) error) (*keyfile.Store, error) {
	return keyfile.Open(keyfile.Files{Certificate: f.Certificate, Key: f.Key, CA: f.RequestorCA, CRL: f.CRL,
		Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, Check: check})
}
