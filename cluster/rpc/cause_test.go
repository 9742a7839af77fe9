package rpc

import (
	"errors"
	"fmt"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/internal/notfresh"
)

func TestCauseOfNotFreshDoesNotDependOnTheText(t *testing.T) {
	for wire, cause := range map[string]notfresh.Cause{
		"NO_LEADER": notfresh.NoLeader, "STARTING": notfresh.Starting, "BEHIND": notfresh.Behind, "RESTORED": notfresh.Restored,
	} {
		for _, text := range []string{"other words", "source called wait for index"} {
			err := fmt.Errorf("%w: %s", cluster.ErrNotFresh, text)
			sent := status.Convert(ToStatus(notfresh.With(cause, err)))
			info := sent.Details()[0].(*errdetails.ErrorInfo)
			if sent.Message() != err.Error() || info.GetReason() != "NOT_FRESH" || info.GetMetadata()["cause"] != wire {
				t.Errorf("%s: sent %q with %v", wire, sent.Message(), info)
			}
			// A follower wraps the leader's error, and passes it on.
			passed := status.Convert(ToStatus(fmt.Errorf("read: %w: %w", cluster.ErrNotFresh, FromStatus(sent.Err()))))
			for _, s := range []*status.Status{sent, passed} {
				if back := FromStatus(s.Err()); notfresh.Of(back) != cause || !errors.Is(back, cluster.ErrNotFresh) {
					t.Errorf("%s: %v has the cause %q", wire, back, notfresh.Of(back))
				}
			}
		}
	}
}
