package access

import (
	"context"
	"crypto/x509"
	"fmt"

	"google.golang.org/grpc/codes"

	"github.com/leasehold/leasehold/cluster/audit"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cluster/rpc"
	"github.com/leasehold/leasehold/internal/certificate"
)

// Revocations is what a Guard needs of the cluster's list of revoked certificates, beyond the check of one certificate.
type Revocations interface {
	// ShutOut reports whether the other nodes refuse this node's certificate. It then gets no more revocations, and cannot judge callers.
	ShutOut() bool
	// Lists reports whether any certificate of a holder is revoked.
	Lists(role, name string) bool
	// InForceAt reports whether the member with this name has this node's list.
	InForceAt(ctx context.Context, member string) bool
}

// UseRevocations gives the guard the cluster's list. It must be called before the first gRPC call.
func (g *Guard) UseRevocations(r Revocations) { g.revocations = r }

// CheckRevoked returns an error if the caller of the gRPC call in ctx has a certificate that this node knows to be revoked. For a forwarded
// call it also checks the original caller: the forwarding node may have missed the revocation.
//
// The status is UNAVAILABLE, as after a refused handshake: agents keep trying until they have a new certificate.
func CheckRevoked(ctx context.Context) error {
	conn := mtls.FromContext(ctx)
	if conn == nil {
		return nil
	}
	var callers [][]*x509.Certificate
	for _, der := range forwardedCertificates(ctx, conn) {
		c, err := x509.ParseCertificates([]byte(der))
		if err != nil {
			return &refusal{codes.InvalidArgument, "read the certificate of a forwarded call: " + err.Error()}
		}
		callers = append(callers, c)
	}
	if err := conn.CheckRevoked(callers...); err != nil {
		return rpc.ToStatus(fmt.Errorf("the caller is refused: %w", err))
	}
	return nil
}

// refuseRevoked refuses a call whose certificate is or may be revoked, and writes that to the audit log.
func (g *Guard) refuseRevoked(ctx context.Context, c *call) error {
	if g.credentials == nil || c.diagnostic || c.onlyNodes() {
		return nil
	}
	by, err := c.by(ctx), CheckRevoked(ctx)
	switch {
	case err != nil || g.revocations == nil:
	case g.revocations.ShutOut():
		return fmt.Errorf("%s is shut out of the cluster (%w): ask another node", g.node, certificate.ErrRevoked)
	case by.Through != "" && len(forwardedCertificates(ctx, mtls.FromContext(ctx))) == 0 && g.revocations.Lists(by.Role, by.Name):
		if c.action == audit.Feed && g.revocations.InForceAt(ctx, by.Through) {
			return nil // it has closed the connection of a revoked feeder, so no batch of one can follow
		}
		err = fmt.Errorf("%s is too old to forward the certificate of %s, so the leader must assume that %w: ask an upgraded node",
			by.Through, by.Name, certificate.ErrRevoked)
	}
	if err != nil {
		g.write(c, audit.Record{Who: by, Err: err, Refused: true})
	}
	return err
}

// refuseRevoked checks the stream's caller at the first request, and after each change of the revocations. A revocation closes the caller's own connection, but
// not that of a node which forwards the stream.
func (s *stream) refuseRevoked() error {
	if s.guard.credentials == nil {
		return nil
	}
	if changes := s.guard.credentials.RevocationChanges(); !s.begun || changes != s.checked {
		if err := s.guard.refuseRevoked(s.Context(), &s.call); err != nil {
			return err
		}
		s.checked = changes
	}
	return nil
}
