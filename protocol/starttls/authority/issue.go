package authority

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"time"

	"github.com/leasehold/leasehold/internal/certificate"
)

// Usage selects the extended key usage of a certificate.
type Usage uint8

// The usages of a certificate.
const (
	Server    Usage = iota // TLS server: a node's leasequery port
	Requestor              // TLS client: a requestor
	Member                 // both TLS server and TLS client, on the cluster's own ports: for nodes, feeders and operators
)

// ErrNames means that an Order has no names, or has an invalid name. Issue returns an error that wraps it.
var ErrNames = errors.New("names of a certificate")

// Order describes the certificate that Issue creates.
type Order struct {
	Usage Usage
	// Names are the subject alternative names: DNS names, IP addresses, URIs and mail addresses. At least one is required. The first is also
	// used as the common name, which is only for display.
	Names []string
	// Valid is the certificate's lifetime, counted from now. A negative value creates an expired certificate. The certificate never expires
	// later than the authority's certificate.
	Valid time.Duration
}

// Issue makes a certificate and its key.
func (a *Authority) Issue(o Order) (Pair, error) {
	if len(o.Names) == 0 {
		return Pair{}, fmt.Errorf("%w: none given", ErrNames)
	}
	template := newTemplate(o.Names[0], o.Valid)
	for _, name := range o.Names {
		if err := addName(template, name); err != nil {
			return Pair{}, err
		}
	}
	if template.NotAfter.After(a.certificate.NotAfter) {
		template.NotAfter = a.certificate.NotAfter
	}
	if o.Valid <= 0 {
		template.NotBefore = template.NotAfter.Add(-certificate.Backdate)
	}
	template.BasicConstraintsValid = true
	template.KeyUsage = x509.KeyUsageDigitalSignature
	switch o.Usage {
	case Server:
		template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	case Requestor:
		template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	case Member:
		template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, fmt.Errorf("make a key: %w", err)
	}
	return sign(template, a.certificate, key, a.key)
}

// addName adds a subject alternative name to the field of c for its kind.
func addName(c *x509.Certificate, name string) error {
	switch certificate.KindOf(name) {
	case certificate.AddressName:
		a, err := netip.ParseAddr(name)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrNames, err)
		}
		c.IPAddresses = append(c.IPAddresses, net.IP(a.Unmap().AsSlice()))
	case certificate.URIName:
		u, err := url.Parse(name)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrNames, err)
		}
		c.URIs = append(c.URIs, u)
	case certificate.MailName:
		c.EmailAddresses = append(c.EmailAddresses, name)
	case certificate.DNSName:
		c.DNSNames = append(c.DNSNames, name)
	default:
		return fmt.Errorf("%w: %q is not a DNS name, address, URI or mail address", ErrNames, name)
	}
	return nil
}
