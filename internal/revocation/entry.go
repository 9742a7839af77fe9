package revocation

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/leasehold/leasehold/internal/certificate"
)

// Relay is the role of who shows a certificate at the leasequery port. The other roles are those of package mtls.
const Relay = "relay"

// maxName is how long the name of a holder may be, in octets.
const maxName = 255

// IsRole reports whether an entry can be limited to this role.
func IsRole(role string) bool {
	return slices.Contains([]string{"node", "feeder", "operator", "reader", "support", Relay}, role)
}

// Entry revokes one certificate, or all that were issued to a holder before a time. Its JSON form is stored.
type Entry struct {
	Role string `json:"role,omitempty"` // of the holder; empty: any, or the certificate names none
	Name string `json:"name"`           // of the holder

	// Digest is of the signed part of one certificate. A fingerprint would not do: anybody can change an ECDSA signature into another
	// valid one.
	Digest   string    `json:"digest,omitempty"`
	Serial   string    `json:"serial,omitempty"`   // of that certificate, hexadecimal
	NotAfter time.Time `json:"not_after,omitzero"` // when that certificate ends

	Before time.Time `json:"issued_before,omitzero"` // without Digest: see certificate.Issued

	Author string    `json:"author"` // who revoked it
	Time   time.Time `json:"time"`   // and when
}

// OfCertificate returns the entry that revokes one certificate.
func OfCertificate(c *x509.Certificate) (Entry, error) {
	if c.IsCA {
		return Entry{}, fmt.Errorf("%q is an authority: to end it, remove it from cluster.tls.ca or tls.requestor_ca", c.Subject)
	}
	role, names := holder(c, "")
	name := append(names, c.Subject.CommonName)[0]
	return Entry{Role: role, Name: strings.ToValidUTF8(name[:min(len(name), maxName)], ""), Digest: digest(c),
		Serial: fmt.Sprintf("%.64X", c.SerialNumber.Bytes()), NotAfter: c.NotAfter.UTC()}, nil
}

// OfHolder returns the entry that revokes the certificates that were issued to a holder before a time. An empty role means any.
func OfHolder(role, name string, before time.Time) (Entry, error) {
	switch {
	case role != "" && !IsRole(role):
		return Entry{}, fmt.Errorf("role %.40q: want node, feeder, operator, reader, support or relay", role)
	case name == "":
		return Entry{}, errors.New("the name is empty")
	case len(name) > maxName:
		return Entry{}, fmt.Errorf("the name %.40q… is longer than %d octets", name, maxName)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		return Entry{}, fmt.Errorf("the name %q has a control character, or is not UTF-8", name)
	}
	return Entry{Role: role, Name: name, Before: before.UTC()}, nil
}

// Holder is the holder as commands take it: NAME or ROLE/NAME.
func (e Entry) Holder() string {
	if e.Role == "" {
		return e.Name
	}
	return e.Role + "/" + e.Name
}

// String says which certificates the entry revokes.
func (e Entry) String() string {
	if e.Digest != "" {
		return fmt.Sprintf("the certificate %s of %s", e.Serial, e.Holder())
	}
	return fmt.Sprintf("the certificates of %s issued before %s", e.Holder(), e.Before.Format(time.RFC3339))
}

// Covers reports whether the entry revokes a certificate. role is that of its holder, in case the certificate names none.
func (e Entry) Covers(c *x509.Certificate, role string) bool {
	if e.Digest != "" {
		return e.Digest == digest(c)
	}
	return e.HeldBy(c, role) && certificate.Issued(c).Before(e.Before)
}

// HeldBy reports whether a certificate is of the entry's holder. role is as for Covers.
func (e Entry) HeldBy(c *x509.Certificate, role string) bool {
	role, names := holder(c, role)
	return (e.Role == "" || e.Role == role) && slices.ContainsFunc(names, e.hasName)
}

func (e Entry) hasName(name string) bool { return certificate.Fold(name) == certificate.Fold(e.Name) }

// holder returns the role and the name of a certificate's URI leasehold://CLUSTER/ROLE/NAME; without one, the given role and all its
// names. So the host names of a node do not count: several nodes may share one.
func holder(c *x509.Certificate, role string) (string, []string) {
	for _, u := range c.URIs {
		if role, name, ok := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/"); ok && u.Scheme == "leasehold" && IsRole(role) {
			return role, []string{name}
		}
	}
	return role, certificate.Names(c)
}

func digest(c *x509.Certificate) string {
	sum := sha256.Sum256(c.RawTBSCertificate)
	return hex.EncodeToString(sum[:])
}
