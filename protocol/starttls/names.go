package starttls

import (
	"crypto/x509"

	"github.com/leasehold/leasehold/internal/certificate"
)

// Names returns the subject alternative names of a certificate: DNS names, URIs, IP addresses and mail addresses, in this order.
func Names(c *x509.Certificate) []string { return certificate.Names(c) }

// NameKind is the type of a subject alternative name: DNS name, URI, IP address or mail address.
type NameKind = certificate.NameKind

// The kinds of subject alternative names, each with an example.
const (
	NoName      = certificate.NoName      // the string is not a valid subject alternative name
	DNSName     = certificate.DNSName     // bng-1.example.net
	URIName     = certificate.URIName     // spiffe://example.net/bng-1
	AddressName = certificate.AddressName // 2001:db8::1
	MailName    = certificate.MailName    // noc@example.net
)

// KindOf returns the kind of a subject alternative name, based on the syntax of the string. It returns NoName if the string is not a valid
// name.
func KindOf(name string) NameKind { return certificate.KindOf(name) }
