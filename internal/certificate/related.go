package certificate

import (
	"bytes"
	"crypto/x509"
)

// SameKey reports whether two certificates are for one key, as those of an authority that was renewed with its old key.
func SameKey(a, b *x509.Certificate) bool {
	return bytes.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo)
}

// LeadsTo reports whether c has the key of an authority, or is signed by it.
func LeadsTo(c, authority *x509.Certificate) bool {
	return SameKey(c, authority) || c.CheckSignatureFrom(authority) == nil
}
