package nodeclient

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/internal/notready"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// GetOverview asks the nodes in turn for an overview, until it reaches a node that knows a leader. If no node knows a leader, it returns the overview in
// which the most nodes answered. If the caller has the certificate of an agent, the overview is built from the cluster's status alone, and its field Node
// is empty.
func GetOverview(ctx context.Context, call *cli.AdminCall, maxAge time.Duration) (*adminv1.Overview, error) {
	return getOverview(ctx, call, &adminv1.GetOverviewRequest{MaxAgeMs: uint64(maxAge.Milliseconds())})
}

// GetOverviewWithHistory is GetOverview for the web page. The overview includes the history, and may be a second old, so that several pages
// can share it.
func GetOverviewWithHistory(ctx context.Context, call *cli.AdminCall) (*adminv1.Overview, error) {
	return getOverview(ctx, call, &adminv1.GetOverviewRequest{MaxAgeMs: 1000, History: true})
}

func getOverview(ctx context.Context, call *cli.AdminCall, r *adminv1.GetOverviewRequest) (best *adminv1.Overview, err error) {
	feeder := isFeeder(call)
	err = call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		var o *adminv1.Overview
		if feeder { // an agent's certificate may not call GetOverview: the nodes would refuse the call and log it
			o, err = overviewFromStatus(ctx, adminv1.NewAdminClient(conn))
		} else {
			o, err = adminv1.NewMonitorClient(conn).GetOverview(ctx, r)
		}
		if err != nil {
			return err
		}
		if best == nil || diagnose.Leader(o.GetStatus()) != "" || scoreOverview(o) > scoreOverview(best) {
			best = o
		}
		if o.GetStatus().GetLeader() == "" || diagnose.HasOldState(o) {
			return cli.ErrAskBetter
		}
		return nil
	})
	if best != nil {
		return best, nil
	}
	return nil, err
}

func isFeeder(call *cli.AdminCall) bool {
	as := call.As
	if as == nil {
		as, _ = call.Flag.Credentials(nil) // the call returns the error
	}
	if as == nil {
		return false
	}
	own, err := as.Own()
	return err == nil && own.Role == mtls.Feeder
}

func overviewFromStatus(ctx context.Context, admin adminv1.AdminClient) (o *adminv1.Overview, err error) {
	o = &adminv1.Overview{TimeMs: time.Now().UnixMilli()}
	if o.Status, err = admin.Status(ctx, &adminv1.StatusRequest{}); err != nil {
		return nil, err
	}
	o.Findings = diagnose.Find(o)
	return o, nil
}

// scoreOverview returns a score that grows with the number of nodes that have answered. One member of a cluster scores more than any number of
// nodes that still wait to found a cluster. Among equals, an overview from an old state scores less.
func scoreOverview(o *adminv1.Overview) int {
	n := min(len(o.GetStatus().GetFounding().GetNodes()), 9)
	for _, node := range o.GetStatus().GetNodes() {
		if node.GetState() != "unreachable" && !notready.Has(node.GetReasons(), notready.Revoked) {
			n += 10
		}
	}
	if diagnose.HasOldState(o) {
		return 2 * n
	}
	return 2*n + 1
}
