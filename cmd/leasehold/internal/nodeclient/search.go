package nodeclient

import (
	"context"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Find asks the nodes in turn until a node confirms that it has the newest leases. If no node can, it returns the answer from the youngest copy. A
// node of 0.8.0 knows no relay by name, and joins the families of only a few customers. If no newer node answers, the list of a relay and an export
// of customers are marked as cut short.
func Find(ctx context.Context, call *cli.AdminCall, request *adminv1.FindRequest) (best *adminv1.FindResponse, err error) {
	tooOld := func(r *adminv1.FindResponse) bool { return TooOld(request, r) }
	isBetter := func(a, b *adminv1.FindResponse) bool {
		if tooOld(a) != tooOld(b) {
			return tooOld(b)
		}
		return !a.GetStale() || a.GetAgeMs() < b.GetAgeMs()
	}
	err = call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		r, err := adminv1.NewSearchClient(conn).Find(ctx, request, grpc.MaxCallRecvMsgSize(clientinfo.MaxExport+1<<20))
		if err != nil {
			return err
		}
		if tooOld(r) {
			r.CutShort = r.GetNode() + " runs an older version, which cannot tell all leases of a relay or a customer: upgrade the nodes"
		}
		if best == nil || isBetter(r, best) {
			best = r
		}
		if r.GetStale() || tooOld(r) {
			return cli.ErrAskBetter
		}
		return nil
	})
	if best != nil {
		return best, nil
	}
	return nil, err
}

// TooOld reports whether an answer is from a node that cannot give what the request asks for.
func TooOld(request *adminv1.FindRequest, r *adminv1.FindResponse) bool {
	return request.GetRelay() != "" && r.RelayLeases == nil || request.GetExport() && request.GetCustomers() && !r.GetCustomers()
}
