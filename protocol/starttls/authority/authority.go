package authority

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"time"

	"github.com/leasehold/leasehold/internal/certificate"
)

// Pair is a certificate and its key, in PEM.
type Pair struct{ Certificate, Key []byte }

// Authority signs certificates for nodes and requestors. Make one with New or Parse.
type Authority struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// New creates a certificate authority with a self-signed certificate that is valid for the given duration. The caller must store the
// returned certificate and key.
func New(name string, valid time.Duration) (*Authority, Pair, error) {
	template := newTemplate(name, valid)
	template.IsCA, template.BasicConstraintsValid, template.MaxPathLenZero = true, true, true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, Pair{}, fmt.Errorf("make a key: %w", err)
	}
	pair, err := sign(template, template, key, key)
	if err != nil {
		return nil, Pair{}, err
	}
	a, err := Parse(pair)
	return a, pair, err
}

// Parse loads an Authority from its certificate and key. They can come from New, or can belong to any other certificate authority that has
// an ECDSA key.
func Parse(p Pair) (*Authority, error) {
	pair, err := tls.X509KeyPair(p.Certificate, p.Key)
	if err != nil {
		return nil, fmt.Errorf("authority: %w", err)
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok || !pair.Leaf.IsCA {
		return nil, errors.New("authority: this is not the certificate of an authority with an ECDSA key")
	}
	return &Authority{certificate: pair.Leaf, key: key}, nil
}

// NotAfter returns when the authority's certificate expires. No certificate that it has issued is valid after that time.
func (a *Authority) NotAfter() time.Time { return a.certificate.NotAfter }

// newTemplate returns the fields that all certificates have in common.
func newTemplate(name string, valid time.Duration) *x509.Certificate {
	now := time.Now()
	return &x509.Certificate{
		SerialNumber: certificate.NewSerial(now),
		Subject:      pkix.Name{CommonName: name},
		NotBefore:    now.Add(-certificate.Backdate),
		NotAfter:     now.Add(valid),
	}
}

// sign makes a certificate with its key.
func sign(template, parent *x509.Certificate, key, by *ecdsa.PrivateKey) (Pair, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), by)
	if err != nil {
		return Pair{}, fmt.Errorf("sign a certificate: %w", err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return Pair{}, fmt.Errorf("encode a key: %w", err)
	}
	return Pair{
		Certificate: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		Key:         pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
	}, nil
}
