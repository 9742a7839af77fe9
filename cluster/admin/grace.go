package admin

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/store"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// SetGrace sets how long the cluster keeps overdue leases (leasehold sources grace). The call is forwarded to the leader.
func (s *Service) SetGrace(ctx context.Context, r *adminv1.SetGraceRequest) (*adminv1.SetGraceResponse, error) {
	return atLeader(ctx, s, r.GetForwarded(), func() (*adminv1.SetGraceResponse, error) {
		return &adminv1.SetGraceResponse{}, s.setGrace(ctx, time.Duration(min(r.GetGraceMs(), uint64(store.EndlessGrace.Milliseconds())+1))*time.Millisecond)
	}, func(conn grpc.ClientConnInterface) (*adminv1.SetGraceResponse, error) {
		r.Forwarded = true
		return adminv1.NewGraceClient(conn).SetGrace(ctx, r)
	})
}

func (s *Service) setGrace(ctx context.Context, grace time.Duration) error {
	if grace == store.EndlessGrace && !fsm.SwitchesAt(s.sources.Level()).EndlessGrace {
		return status.Error(codes.FailedPrecondition, "the cluster's format level has no unlimited grace time: not all nodes run this version yet")
	}
	entry, err := fsm.AppendGrace(nil, grace)
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	if err := s.propose(ctx, entry); err != nil {
		return fmt.Errorf("set the grace time: %w", err)
	}
	s.log.Info("set the grace time of overdue leases, as requested", "grace", grace)
	return nil
}
