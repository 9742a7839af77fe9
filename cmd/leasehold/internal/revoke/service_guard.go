package revoke

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster/access"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/notready"
	"github.com/leasehold/leasehold/internal/revocation"
)

var _ access.Revocations = (*Service)(nil)

// ShutOut reports whether the other nodes refuse this node's certificate.
func (s *Service) ShutOut() bool { return notready.Has(s.node.Reasons(), notready.Revoked) }

// Lists reports whether any certificate of a holder is revoked.
func (s *Service) Lists(role, name string) bool {
	return name != "" && len(related(s.store.Current().Entries, revocation.Entry{Role: role, Name: name}, nil)) > 0
}

// BeforeForward takes the leader's list while the cluster may have nodes of version 0.3.0, which trust every forwarded call.
func (s *Service) BeforeForward(ctx context.Context, leader grpc.ClientConnInterface) error {
	if s.level() > fsm.IPv4Level {
		return nil
	}
	if err := s.fetch(ctx, leader); err != nil && status.Code(err) != codes.Unimplemented { // still older nodes have no list
		return status.Error(codes.Unavailable, "ask the leader for the revoked certificates: "+status.Convert(err).Message())
	}
	return nil
}
