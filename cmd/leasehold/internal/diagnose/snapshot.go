package diagnose

import (
	"slices"

	"github.com/leasehold/leasehold/internal/notready"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// snapshotProgress returns how far a node is with receiving the leader's snapshot, or "" if it receives none.
func snapshotProgress(n *adminv1.NodeStatus) string {
	if i := slices.IndexFunc(n.GetReasons(), func(r string) bool { return notready.KindOf(r) == notready.Receiving }); i >= 0 {
		return notready.Explanation(n.GetReasons()[i])
	}
	return ""
}

// newReceiver returns the node that was asked, if it is receiving its first snapshot or the log after it. Such a node does not know yet that it is a
// member, although the cluster has accepted it. An overview for an agent does not name the node that was asked, so then any node counts.
func newReceiver(o *adminv1.Overview) *adminv1.NodeStatus {
	for _, n := range o.GetStatus().GetFounding().GetNodes() {
		isAsked := o.GetNode() == "" || o.GetNode() == n.GetName()
		if isAsked && notready.IsReceiving(n.GetReasons()) {
			return n
		}
	}
	return nil
}

// HasOldState reports whether the node that made the overview knows that its state is old. It would blame agents that work.
func HasOldState(o *adminv1.Overview) bool {
	return newReceiver(o) != nil || slices.ContainsFunc(o.GetStatus().GetNodes(), func(n *adminv1.NodeStatus) bool {
		return n.GetName() == o.GetNode() && notready.HasOldState(n.GetReasons())
	})
}
