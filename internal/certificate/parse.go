package certificate

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"time"
)

// Pool returns the certificates as crypto/x509 wants them.
func Pool(list []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range list {
		pool.AddCert(c)
	}
	return pool
}

// Parse parses the certificates in PEM that this program has encoded: one at least. It is not for files, which keyfile.ReadCertificates reads.
func Parse(b []byte) ([]*x509.Certificate, error) {
	var list []*x509.Certificate
	for {
		var block *pem.Block
		if block, b = pem.Decode(b); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue // a key may stand in the same file
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("certificate %d: %w", len(list)+1, err)
		}
		list = append(list, c)
	}
	if len(list) == 0 {
		return nil, errors.New("no certificate in it")
	}
	return list, nil
}

// UsableFor reports whether a certificate may be used in this way; one without extended key usage may be used for everything.
func UsableFor(c *x509.Certificate, usage x509.ExtKeyUsage) bool {
	if len(c.ExtKeyUsage) == 0 && len(c.UnknownExtKeyUsage) == 0 {
		return true
	}
	for _, u := range c.ExtKeyUsage {
		if u == usage || u == x509.ExtKeyUsageAny {
			return true
		}
	}
	return false
}

// LastBegin returns when the last of the certificates begins.
func LastBegin(list []*x509.Certificate) time.Time {
	begin := list[0].NotBefore
	for _, c := range list[1:] {
		if c.NotBefore.After(begin) {
			begin = c.NotBefore
		}
	}
	return begin
}

// FirstEnd returns when the first of the certificates ends.
func FirstEnd(list []*x509.Certificate) time.Time {
	end := list[0].NotAfter
	for _, c := range list[1:] {
		if c.NotAfter.Before(end) {
			end = c.NotAfter
		}
	}
	return end
}
