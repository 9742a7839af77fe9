package revoke

import (
	"context"
	"slices"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/access"
	"github.com/leasehold/leasehold/internal/notready"
	"github.com/leasehold/leasehold/internal/revocation"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

var _ access.Revocations = (*Service)(nil)

// ShutOut reports whether the other nodes refuse this node's certificate.
func (s *Service) ShutOut() bool { return notready.Has(s.node.Reasons(), notready.Revoked) }

// Lists reports whether any certificate of a holder is revoked.
func (s *Service) Lists(role, name string) bool {
	return name != "" && len(relatedEntries(s.store.Current().Entries, revocation.Entry{Role: role, Name: name}, nil)) > 0
}

// InForceAt reports whether the member with this name has this node's list.
func (s *Service) InForceAt(ctx context.Context, member string) bool {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	return slices.ContainsFunc(s.node.Members(), func(m cluster.Member) bool {
		conn, err := s.dialer.Conn(m.GRPCAddress)
		if m.Name != member || err != nil {
			return false
		}
		r, _ := adminv1.NewRevocationsClient(conn).ListRevocations(ctx, &adminv1.ListRevocationsRequest{}) // a member that does not answer is treated as having no list
		return r.GetChangedMs() >= s.store.Current().ChangedMS
	})
}
