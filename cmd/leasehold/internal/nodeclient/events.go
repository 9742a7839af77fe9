package nodeclient

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// maxSilence is how long a reader waits for a node's next message. A node sends one each second.
const maxSilence = 10 * time.Second

// FollowEvents calls take with each message, and continues at another node when a node fails. It returns when ctx ends, when take fails, or
// when a node refuses the request. If no node answers, it calls the function away, and tries again unless away returns an error.
func FollowEvents(ctx context.Context, call cli.AdminCall, r *adminv1.FollowRequest, take func(*adminv1.FollowResponse) error, away func(error) error) error {
	call.Timeout, r.ResumeOnly = 0, true
	for {
		var final error
		positionUnknown, from := false, r.GetFrom()
		err := call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
			err := receiveEvents(ctx, conn, r, func(m *adminv1.FollowResponse) bool {
				r.From, r.ResumeOnly, final = m.GetPosition(), true, take(m)
				return final == nil
			})
			switch status.Code(err) {
			case codes.OutOfRange:
				positionUnknown = true
				return cli.ErrAskNext
			case codes.Canceled:
				return status.Errorf(codes.Unavailable, "no message for %v", maxSilence)
			case codes.PermissionDenied, codes.Unauthenticated, codes.InvalidArgument:
				final = cli.CallError{Err: err}
			}
			return err
		})
		switch {
		case ctx.Err() != nil:
			return nil
		case final != nil:
			return final
		case from != r.GetFrom():
		case positionUnknown:
			r.ResumeOnly = false
		default:
			if err := away(err); err != nil {
				return err
			}
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
			}
		}
	}
}

// receiveEvents reads one node's stream, until it fails or take returns false.
func receiveEvents(ctx context.Context, conn grpc.ClientConnInterface, r *adminv1.FollowRequest, take func(*adminv1.FollowResponse) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(maxSilence, cancel)
	defer silence.Stop()
	stream, err := adminv1.NewEventsClient(conn).Follow(ctx, proto.CloneOf(r))
	if err != nil {
		return err
	}
	for ; ; silence.Reset(maxSilence) {
		m, err := stream.Recv()
		if silence.Stop(); err != nil || !take(m) {
			return err
		}
	}
}
