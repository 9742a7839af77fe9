package keyfile

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"github.com/leasehold/leasehold/internal/certificate"
)

// ReadPair reads a certificate, its chain and its key, and checks that their keys are strong enough. Errors name the file.
func ReadPair(certificateFile, keyFile string) (tls.Certificate, []*x509.Certificate, error) {
	pair, chain, err := ReadKeyPair(certificateFile, keyFile)
	if err != nil {
		return pair, nil, fmt.Errorf("TLS: %w", err)
	}
	if err := certificate.StrongKeys(chain); err != nil {
		return pair, nil, fmt.Errorf("TLS: %s: %w", certificateFile, err)
	}
	return pair, chain, nil
}

// ReadAuthorities reads certificates, all of which must be authorities with keys that are strong enough. Errors name the file.
func ReadAuthorities(file string) ([]*x509.Certificate, error) {
	list, err := ReadCertificates(file)
	if err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	if err := certificate.StrongKeys(list); err != nil {
		return nil, fmt.Errorf("TLS: %s: %w", file, err)
	}
	for _, c := range list {
		if !c.IsCA {
			return nil, fmt.Errorf("TLS: %s: certificate %q is not a CA certificate", file, c.Subject)
		}
	}
	return list, nil
}
