package nodeclient

import (
	"testing"

	"github.com/leasehold/leasehold/internal/notready"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestOverviewOfAReceiverOfASnapshotIsSecondChoice(t *testing.T) {
	status := &adminv1.StatusResponse{Nodes: []*adminv1.NodeStatus{{Name: "n1", Reasons: []string{notready.Receiving.Reason("5 %")}}, {Name: "n2"}}}
	if scoreOverview(&adminv1.Overview{Node: "n1", Status: status}) >= scoreOverview(&adminv1.Overview{Node: "n2", Status: status}) {
		t.Error("the receiver's overview is as good as another, although it has no sources")
	}
}
