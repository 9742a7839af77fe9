package nodeclient

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/internal/notready"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// GetOverview asks the nodes in turn for an overview, until one knows a leader. Else the overview that knows most nodes counts. With an older
// node, or the certificate of an agent, the overview has only what the status says; its Node is then empty.
func GetOverview(ctx context.Context, call *cli.AdminCall, maxAge time.Duration) (*adminv1.Overview, error) {
	return getOverview(ctx, call, &adminv1.GetOverviewRequest{MaxAgeMs: uint64(maxAge.Milliseconds())})
}

// GetOverviewWithHistory is Ask for a page: with the history, and from a gathering that other pages may share.
func GetOverviewWithHistory(ctx context.Context, call *cli.AdminCall) (*adminv1.Overview, error) {
	return getOverview(ctx, call, &adminv1.GetOverviewRequest{MaxAgeMs: 1000, History: true})
}

func getOverview(ctx context.Context, call *cli.AdminCall, r *adminv1.GetOverviewRequest) (best *adminv1.Overview, err error) {
	feeder := isFeeder(call)
	err = call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		var o *adminv1.Overview
		if !feeder { // the nodes would log the attempt
			o, err = adminv1.NewMonitorClient(conn).GetOverview(ctx, r)
		}
		if feeder || status.Code(err) == codes.Unimplemented {
			o, err = fromStatus(ctx, adminv1.NewAdminClient(conn), !feeder)
		}
		if err != nil {
			return err
		}
		if best == nil || o.GetStatus().GetLeader() != "" || answering(o) > answering(best) {
			best = o
		}
		stalled := slices.ContainsFunc(o.GetStatus().GetNodes(), func(n *adminv1.NodeStatus) bool {
			return n.GetName() == o.GetNode() && notready.Has(n.GetReasons(), notready.Disk)
		})
		if o.GetStatus().GetLeader() == "" || stalled {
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

func fromStatus(ctx context.Context, admin adminv1.AdminClient, sources bool) (o *adminv1.Overview, err error) {
	o = &adminv1.Overview{TimeMs: time.Now().UnixMilli()}
	if o.Status, err = admin.Status(ctx, &adminv1.StatusRequest{}); err != nil {
		return nil, err
	}
	if sources && o.GetStatus().GetLeader() != "" {
		o.Sources, _ = admin.Sources(ctx, &adminv1.SourcesRequest{}) // the findings about nodes count without it
	}
	o.Findings = diagnose.Find(o)
	return o, nil
}

// answering counts the nodes that have answered for an overview. A member counts more than one that waits for a cluster.
func answering(o *adminv1.Overview) int {
	n := min(len(o.GetStatus().GetFounding().GetNodes()), 9)
	for _, node := range o.GetStatus().GetNodes() {
		if node.GetState() != "unreachable" && !notready.Has(node.GetReasons(), notready.Revoked) {
			n += 10
		}
	}
	return n
}
