package query

import (
	"bytes"
	"context"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// explainTimeout limits the time spent on finding out why an answer is empty. If no node listens, the attempt fails at once.
const explainTimeout = 300 * time.Millisecond

// lastServer holds the DUID of the server that answered last.
type lastServer struct{ duid atomic.Pointer[[]byte] }

func (a *lastServer) setDUID(duid []byte) error {
	duid = slices.Clone(duid)
	a.duid.Store(&duid)
	return nil
}

// explainEmptyAnswer returns the explanation that is printed after "nothing found". It fetches lease counts from the default nodes of the admin
// commands. It uses the counts only if these nodes belong to the cluster that has answered the query.
func (f *QueryFlags) explainEmptyAnswer(cmd *cobra.Command, q requestor.Query, server *lastServer) string {
	if !f.mayReachAdminAPI(cmd) {
		return relayDataHint(q.Type)
	}
	counts, duid := countLeases(cmd.Context(), q.RelayID), server.duid.Load()
	if counts.GetCounts() == nil || duid == nil || !bytes.Equal(counts.GetServerDuid(), *duid) {
		return relayDataHint(q.Type)
	}
	return explainFromCounts(q, counts.GetCounts())
}

// mayReachAdminAPI reports whether the default nodes of the admin commands probably belong to the cluster that got the leasequery.
func (f *QueryFlags) mayReachAdminAPI(cmd *cobra.Command) bool {
	if !cmd.Flags().Changed("server") || slices.Contains(cli.UsualLeasequery, f.servers[0]) {
		return true
	}
	named := cli.NodesFlag{Nodes: new([]string)}
	_, noNode := os.Stat(cli.NodeFile())
	return noNode == nil || named.FromUser() == nil && named.From != ""
}

// countLeases asks a node for the cluster's lease counts. It returns nil if no node answers in time, or if this user may not ask.
func countLeases(ctx context.Context, relayID []byte) (counts *adminv1.CountLeasesResponse) {
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	var call cli.AdminCall
	var withoutFlags cobra.Command
	call.Flags(&withoutFlags)
	if cli.FindNodes(&withoutFlags, nil) != nil {
		return nil
	}
	_ = call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) { // after an error, only the explanation is missing
		counts, err = adminv1.NewRelaysClient(conn).CountLeases(ctx, &adminv1.CountLeasesRequest{RelayId: relayID})
		return err
	})
	return counts
}

// explainFromCounts uses the cluster's lease counts to explain why a query has found nothing.
func explainFromCounts(q requestor.Query, c *adminv1.LeaseCounts) (text string) {
	has := slices.ContainsFunc(c.GetRelayIds(), func(id *adminv1.RelayIDCount) bool { return bytes.Equal(id.GetRelayId(), q.RelayID) })
	switch {
	case c.GetLeases() == 0 && c.GetIpv4() != nil:
		return ": the cluster has only IPv4 leases. To ask for them, add -4"
	case c.GetLeases() == 0:
		return ": the cluster has no leases. `leasehold sources` shows what feeds it"
	case q.Type == dhcpv6.QueryByRelayID && has && q.LinkAddress.IsValid():
		return ": leases have this relay-id, but they are on other links, or the policy hides them from this machine"
	case q.Type == dhcpv6.QueryByRelayID && has:
		return ": leases have this relay-id, but the policy hides them from this machine, or they have just ended"
	case q.Type == dhcpv6.QueryByRelayID:
		text = ": " + strings.TrimSpace(terminal.Lines(diagnose.NoSuchRelayID(c)))
	case q.Type != dhcpv6.QueryByRemoteID:
		return ""
	case c.GetWithoutRelayData() == 0:
		return ": all leases have relay data, and none that this machine may see has this remote-id"
	default:
		text = ": " + diagnose.WithoutRelayData(c)
	}
	if c.GetWithoutRelayData() > 0 {
		text += "\n" + diagnose.StoreRelayData
	}
	return text
}
