package access

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"strings"

	"github.com/leasehold/leasehold/internal/certificate"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// object is what a request or its answer is about, for the audit log: a member, a source or a change. Of bindings it says which kind were asked for and never
// whose, because that would be a customer's data.
func object(request any) string {
	switch r := request.(type) {
	case *adminv1.JoinRequest:
		return cmp.Or(r.GetName(), r.GetId())
	case *adminv1.RemoveRequest:
		return r.GetId()
	case *adminv1.TransferLeadershipRequest:
		return r.GetTo()
	case *adminv1.ForgetRequest:
		return r.GetSource()
	case *adminv1.SetGraceRequest:
		return fmt.Sprintf("%d ms", r.GetGraceMs())
	case *adminv1.ChangePolicyResponse:
		return r.GetSummary()
	case *ingestv1.FeedRequest:
		return r.GetHello().GetSource()
	case *adminv1.FindResponse:
		return r.GetKind()
	case *adminv1.ListBindingsRequest:
		return chosen(r)
	case revocationRequest:
		return revoked(r.GetTarget())
	}
	return ""
}

// person is for whom a request says that it asks. Nobody can check that: the audit log has it beside the certificate's name.
func person(request any) string {
	if r, ok := request.(personRequest); ok {
		return r.GetPerson()
	}
	return ""
}

// revoked names the certificate or the holder that a revocation is about.
func revoked(t *adminv1.RevocationTarget) string {
	if c, err := x509.ParseCertificate(t.GetCertificate()); err == nil {
		return fmt.Sprintf("%X of %s", c.SerialNumber.Bytes(), strings.Join(certificate.Names(c), ", "))
	}
	return strings.TrimPrefix(t.GetRole()+"/"+t.GetName(), "/")
}

func chosen(r *adminv1.ListBindingsRequest) string {
	switch {
	case len(r.GetAddress()) > 0:
		return "an address"
	case len(r.GetDuid()) > 0:
		return "a client"
	case len(r.GetRelayId()) > 0 || len(r.GetRemoteId()) > 0:
		return "a relay"
	case r.GetLink() != "":
		return "a link"
	}
	return cmp.Or(r.GetSource(), "all")
}
