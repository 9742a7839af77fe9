package nodeclient

import (
	"context"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Find sends the search to the nodes in turn, until a node confirms that it has the newest leases. If no node can confirm that, Find returns the answer
// from the most recent copy of the leases. A node of version 0.8.0 cannot search by a relay's name, and it matches IPv4 clients with IPv6 clients only for
// a few customers. So if only such nodes answer, Find marks the result as cut short for a search by relay, and for an export of customers.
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

// TooOld reports whether the answer r comes from a node whose version is too old to support the request.
func TooOld(request *adminv1.FindRequest, r *adminv1.FindResponse) bool {
	return request.GetRelay() != "" && r.RelayLeases == nil || request.GetExport() && request.GetCustomers() && !r.GetCustomers()
}
