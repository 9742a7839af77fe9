package events

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster/forward"
	"github.com/leasehold/leasehold/fsm"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// leaderHold is how long the first reader waits for a leader: long enough for an election.
const leaderHold = 5 * time.Second

// askToKeepEvents has the leader write into its log that the cluster has a reader, unless this node keeps events already.
func (s *Service) askToKeepEvents(ctx context.Context) error {
	if s.Machine.KeepsEvents() {
		return nil
	}
	_, err := forward.Call(ctx, s.Node, s.Dialer, false, leaderHold, func() (*adminv1.KeepEventsResponse, error) {
		return s.KeepEvents(ctx, nil)
	}, func(leader grpc.ClientConnInterface) (*adminv1.KeepEventsResponse, error) {
		return adminv1.NewEventKeepingClient(leader).KeepEvents(ctx, &adminv1.KeepEventsRequest{})
	})
	return err
}

// KeepEvents makes all nodes keep events from now on. Only the leader can do that.
func (s *Service) KeepEvents(ctx context.Context, _ *adminv1.KeepEventsRequest) (*adminv1.KeepEventsResponse, error) {
	starting, cancel := context.WithTimeout(ctx, leaderHold)
	defer cancel()
	for at := s.Machine.Applied(); fsm.SwitchesAt(s.Machine.Level()) == (fsm.Switches{}); at = s.Machine.Applied() { // a new cluster is ready just before its level rises
		if s.Machine.Wait(starting, at+1) != nil {
			return nil, status.Error(codes.Unavailable, "the cluster is new, and one of its members has never answered: start or remove that node")
		}
	}
	if s.Machine.KeepsEvents() {
		return &adminv1.KeepEventsResponse{}, nil
	}
	pending, err := s.Node.Propose(ctx, fsm.AppendEvents(nil))
	if err == nil {
		_, err = pending.Wait(ctx)
	}
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &adminv1.KeepEventsResponse{}, nil
}
