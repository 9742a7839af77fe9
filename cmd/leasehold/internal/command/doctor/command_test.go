package doctor

import (
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestVerdictSaysWhyStrictFails(t *testing.T) {
	for _, tc := range []struct {
		ready  bool
		status int
		want   string
	}{{true, 0, "Nothing is wrong."}, {false, statusFound, "No fault is proven yet, but node1 is not ready."}} {
		nodes := []*adminv1.NodeStatus{{Name: "node1", Voter: true, Ready: tc.ready}}
		e := examination{overview: &adminv1.Overview{Status: &adminv1.StatusResponse{Nodes: nodes}}}
		var out strings.Builder
		errtest.Must(t, e.print(&out, false))
		if status := e.exitStatus(true); status != tc.status || !strings.HasPrefix(out.String(), tc.want) {
			t.Errorf("status %d and %q, want %d and %q", status, &out, tc.status, tc.want)
		}
	}
}
