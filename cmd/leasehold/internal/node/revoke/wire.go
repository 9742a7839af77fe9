package revoke

import (
	"crypto/x509"
	"fmt"
	"time"

	"github.com/leasehold/leasehold/internal/revocation"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// entryOf returns the entry that revokes a target.
func entryOf(t *adminv1.RevocationTarget, now time.Time) (revocation.Entry, error) {
	if len(t.GetCertificate()) > 0 {
		c, err := x509.ParseCertificate(t.GetCertificate())
		if err != nil {
			return revocation.Entry{}, fmt.Errorf("read the certificate: %w", err)
		}
		return revocation.OfCertificate(c)
	}
	if t.GetIssuedBeforeUs() != 0 {
		now = time.UnixMicro(t.GetIssuedBeforeUs())
	}
	return revocation.OfHolder(t.GetRole(), t.GetName(), now)
}

func toWire(list ...revocation.Entry) []*adminv1.Revocation {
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

func fromWire(list ...*adminv1.Revocation) revocation.List {
	out := revocation.List{}
	for _, r := range list {
		e := revocation.Entry{Role: r.GetRole(), Name: r.GetName(), Digest: r.GetDigest(), Serial: r.GetSerial(), Author: r.GetAuthor(),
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
