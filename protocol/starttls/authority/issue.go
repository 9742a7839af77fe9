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

// Usage is what a certificate is for.
type Usage uint8

// The usages.
const (
	Server    Usage = iota // a node
	Requestor              // whoever asks it
	Member                 // who connects and is connected to on the cluster's own ports: nodes, feeders, operators
)

// ErrNames says that a certificate was asked for without names, or with one that is none.
var ErrNames = errors.New("names of a certificate")

// Order says which certificate to make.
type Order struct {
	Usage Usage
	// Names are DNS names, IP addresses, URIs and mail addresses; one at least. The first is the subject's common name as well, which
	// nobody looks at but people.
	Names []string
	// Valid is how long it lasts, from now on; less than nothing makes one that has ended. It ends with the authority at the latest.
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

// addName puts a name where its kind belongs.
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
