package rpc

import (
	"errors"
	"fmt"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/internal/notfresh"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestCauseOfNotFreshDoesNotDependOnTheText(t *testing.T) {
	for wire, cause := range map[string]notfresh.Cause{
		"NO_LEADER": notfresh.NoLeader, "STARTING": notfresh.Starting, "BEHIND": notfresh.Behind, "OUTAGE": notfresh.Outage, "RESTORED": notfresh.Restored,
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

// The messages are those of the releases 6f0941c, 3a04e583 and 92378d31, which send no cause. Do not reword them.
func TestCauseInTheTextsOfReleasedNodes(t *testing.T) {
	const (
		notFresh = "cannot prove that the state is up to date: "
		outage   = notFresh + "leases of kea ran out while there was no leader; their agents may not have reported all renewals yet"
		restored = notFresh + "the leases of kea may be old, because the cluster was restored or recovered; their agents have not reported everything yet"
		follower = "read: " + notFresh + "ask leader a for a read index: "
	)
	for message, want := range map[string]notfresh.Cause{
		"read: " + notFresh + "wait for index 7: context deadline exceeded":    notfresh.Behind,
		"read: " + notFresh + "wait for read index: context deadline exceeded": "",
		"read: " + notFresh + "no leader":                                      "",
		notFresh + "the node is still starting":                                "",
		"read: " + outage:                                                      notfresh.Outage,
		"read: " + restored:                                                    notfresh.Restored,
		follower + outage:                                                      notfresh.Outage,
		follower + restored:                                                    notfresh.Restored,
	} {
		s, err := status.New(codes.Unavailable, message).WithDetails(&errdetails.ErrorInfo{Reason: "NOT_FRESH", Domain: "leasehold"})
		errtest.Must(t, err)
		if got := notfresh.Of(FromStatus(s.Err())); got != want {
			t.Errorf("%q has the cause %q, want %q", message, got, want)
		}
	}
}
