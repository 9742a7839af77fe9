package nodeclient

import (
	"context"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Find asks the nodes in turn until one has the newest leases. If none can confirm that, it returns the answer from the youngest copy.
func Find(ctx context.Context, call *cli.AdminCall, request *adminv1.FindRequest) (best *adminv1.FindResponse, err error) {
	err = call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		r, err := adminv1.NewSearchClient(conn).Find(ctx, request, grpc.MaxCallRecvMsgSize(clientinfo.MaxExport+1<<20))
		if err != nil {
			return err
		}
		if best == nil || !r.GetStale() || r.GetAgeMs() < best.GetAgeMs() {
			best = r
		}
		if r.GetStale() {
			return cli.ErrAskBetter
		}
		return nil
	})
	if best != nil {
		return best, nil
	}
	return nil, err
}
