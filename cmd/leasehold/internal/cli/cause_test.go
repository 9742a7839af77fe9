package cli

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/rpc"
	"github.com/leasehold/leasehold/internal/notfresh"
)

func TestAdviceFollowsTheCause(t *testing.T) {
	for cause, want := range map[notfresh.Cause]string{
		notfresh.Behind: "newest state", notfresh.Restored: "restored", notfresh.NoLeader: "knows no leader",
		"OF_A_NEWER_RELEASE": "knows no leader",
	} {
		if got := explainNoLeader(CallError{Err: rpc.ToStatus(notfresh.With(cause, cluster.ErrNotFresh))}); !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q in it", cause, got, want)
		}
	}
}

// TestSilentPortHasTwoCauses: the kernel accepts connections for a frozen node, so the address may be right.
func TestSilentPortHasTwoCauses(t *testing.T) {
	got := CallError{Err: status.Error(codes.Unavailable, grpcNoPreface+": i/o timeout")}.Error()
	if !strings.Contains(got, "frozen") || !strings.Contains(got, adviceCheckPort) {
		t.Errorf("%q does not name both causes", got)
	}
}
