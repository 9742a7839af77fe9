package cli

import (
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/rpc"
	"github.com/leasehold/leasehold/internal/notfresh"
)

func TestAdviceFollowsTheCause(t *testing.T) {
	for cause, want := range map[notfresh.Cause]string{
		notfresh.Behind: "newest state", notfresh.Outage: "ran out", notfresh.Restored: "restored", notfresh.NoLeader: "knows no leader",
		"OF_A_NEWER_RELEASE": "knows no leader",
	} {
		if got := withoutLeader(CallError{Err: rpc.ToStatus(notfresh.With(cause, cluster.ErrNotFresh))}); !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q in it", cause, got, want)
		}
	}
}
