package revocation

import (
	"crypto/x509"
	"fmt"
	"time"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// OfTarget returns the entry that revokes a target.
func OfTarget(t *adminv1.RevocationTarget, now time.Time) (Entry, error) {
	if len(t.GetCertificate()) > 0 {
		c, err := x509.ParseCertificate(t.GetCertificate())
		if err != nil {
			return Entry{}, fmt.Errorf("read the certificate: %w", err)
		}
		return OfCertificate(c)
	}
	if t.GetIssuedBeforeUs() != 0 {
		now = time.UnixMicro(t.GetIssuedBeforeUs())
	}
	return OfHolder(t.GetRole(), t.GetName(), now)
}

// ToWire returns entries in the form of the gRPC contract.
func ToWire(list ...Entry) []*adminv1.Revocation {
	var out []*adminv1.Revocation
	for _, e := range list {
		r := &adminv1.Revocation{Role: e.Role, Name: e.Name, Digest: e.Digest, Serial: e.Serial, Author: e.Author, TimeMs: e.Time.UnixMilli()}
		if e.Digest != "" {
			r.NotAfter = e.NotAfter.Unix()
		} else {
			r.IssuedBeforeUs = e.Before.UnixMicro()
		}
		out = append(out, r)
	}
	return out
}

// FromWire is the reverse of ToWire.
func FromWire(list ...*adminv1.Revocation) List {
	out := List{}
	for _, r := range list {
		e := Entry{Role: r.GetRole(), Name: r.GetName(), Digest: r.GetDigest(), Serial: r.GetSerial(), Author: r.GetAuthor(),
			Time: time.UnixMilli(r.GetTimeMs()).UTC()}
		if e.Digest != "" {
			e.NotAfter = time.Unix(r.GetNotAfter(), 0).UTC()
		} else {
			e.Before = time.UnixMicro(r.GetIssuedBeforeUs()).UTC()
		}
		out = append(out, e)
	}
	return out
}
