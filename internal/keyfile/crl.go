package keyfile

import (
	"crypto/x509"
	"fmt"
)

// maxCRL is how long a file of CRLs may be, in octets: enough for about 50,000 certificates.
const maxCRL = 4 << 20

// ReadCRLs returns the revocation lists (RFC 5280 5) of a file of at most 4 MiB: one in DER, as authorities publish it, or one or more in
// PEM, in any encoding that ReadKeys reads. Their signatures are not checked. Errors name the file.
func ReadCRLs(name string) ([]*x509.RevocationList, error) {
	raw, err := readAtMost(name, maxCRL)
	if err != nil {
		return nil, err
	}
	if firstTag(raw) != 0 {
		l, err := x509.ParseRevocationList(raw)
		if err != nil {
			return nil, fmt.Errorf("%s: it is not a CRL of version 2: %w", name, err)
		}
		return []*x509.RevocationList{l}, nil
	}
	var lists []*x509.RevocationList
	for _, b := range blocksOf(raw) {
		l, err := b.crl()
		if err != nil {
			return nil, fmt.Errorf("%s: line %d: CRL %d: %w", name, b.line, len(lists)+1, err)
		}
		lists = append(lists, l)
	}
	if len(lists) == 0 {
		return nil, fmt.Errorf("%s: no CRL in it: want DER, or PEM, which begins with -----BEGIN X509 CRL-----", name)
	}
	return lists, nil
}

func (b block) crl() (*x509.RevocationList, error) {
	der, err := b.decode()
	switch {
	case err != nil:
		return nil, err
	case b.label != "X509 CRL":
		return nil, fmt.Errorf("BEGIN %s is not a CRL; remove it from this file", b.label)
	}
	l, err := x509.ParseRevocationList(der)
	if err != nil {
		return nil, fmt.Errorf("it is damaged, or not of version 2: %w", err)
	}
	return l, nil
}
