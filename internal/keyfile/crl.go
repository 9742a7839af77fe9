package keyfile

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
)

// maxCRL is how long a file of CRLs may be, in octets: enough for about 50,000 certificates.
const maxCRL = 4 << 20

// ReadCRLs returns the revocation lists (RFC 5280 5) in a file of at most 4 MiB. The file must have at least one list. Each list may be in PEM, or in DER
// as authorities publish it. The signatures are not checked. Errors name the file.
func ReadCRLs(name string) ([]*x509.RevocationList, error) {
	raw, err := readAtMost(name, maxCRL)
	if err != nil {
		return nil, err
	}
	var lists []*x509.RevocationList
	for at, line := 0, 0; at < len(raw); {
		part := raw[at:]
		if text := beforeDER(part); len(text) == 0 {
			l, err := parseCRL(part)
			if err != nil {
				return nil, fmt.Errorf("%s: octet %d: CRL %d: %w", name, at, len(lists)+1, err)
			}
			lists, part = append(lists, l), l.Raw
		} else {
			blocks, err := blocksOf(text)
			if err != nil {
				return nil, fmt.Errorf("%s: the text from line %d on: %w", name, line+1, err)
			}
			if at > 0 && len(blocks) == 0 && len(bytes.TrimSpace(text)) > 0 {
				return nil, fmt.Errorf("%s: octet %d: what follows CRL %d is not a CRL", name, at, len(lists))
			}
			for _, b := range blocks {
				l, err := b.crl()
				if err != nil {
					return nil, fmt.Errorf("%s: line %d: CRL %d: %w", name, line+b.line, len(lists)+1, err)
				}
				lists = append(lists, l)
			}
			part = text
		}
		at, line = at+len(part), line+bytes.Count(part, []byte("\n"))
	}
	if len(lists) == 0 {
		return nil, fmt.Errorf("%s: no CRL in it: want DER, or PEM, which begins with -----BEGIN X509 CRL-----", name)
	}
	return lists, nil
}

func (b block) crl() (*x509.RevocationList, error) {
	if b.Type != "X509 CRL" {
		return nil, fmt.Errorf("BEGIN %s is not a CRL; remove it from this file", b.Type)
	}
	l, err := parseCRL(b.Bytes)
	if err == nil && len(l.Raw) < len(b.Bytes) {
		return nil, errors.New("something follows it in its block: give each CRL its own BEGIN and END lines")
	}
	return l, err
}

// parseCRL parses the list that der begins with.
func parseCRL(der []byte) (*x509.RevocationList, error) {
	var signed struct{ List asn1.RawValue }
	if _, err := asn1.Unmarshal(der, &signed); err == nil && firstTag(signed.List.FullBytes) == asn1.TagSequence { // no version comes before the algorithm
		return nil, errors.New("it is of version 1, not of version 2: with `openssl ca`, set crlnumber in the configuration, and make the list again")
	}
	l, err := x509.ParseRevocationList(der)
	if err != nil {
		return nil, fmt.Errorf("it is damaged, or not a CRL of version 2: %w", err)
	}
	return l, nil
}
