package setup

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/internal/wording"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// warnIPv4 prints a warning for each node that will not get an IPv4 address.
func (f *deployFlags) warnIPv4(cmd *cobra.Command) {
	out := cmd.ErrOrStderr()
	fmt.Fprintln(out, "note: a node gets an IPv4 address only while its leasequery.listen_ipv4 has that address, or 0.0.0.0")
	if len(f.nodes) > 0 {
		return
	}
	err := f.call.Ask(cmd.Context(), func(ctx context.Context, conn grpc.ClientConnInterface) error {
		overview, err := adminv1.NewMonitorClient(conn).GetOverview(ctx, &adminv1.GetOverviewRequest{})
		for _, n := range overview.GetFacts() {
			if !strings.Contains(n.GetLimits(), wording.ListensIPv4) {
				fmt.Fprintf(out, "warning: %s has no leasequery.listen_ipv4, so it gets no IPv4 address\n", terminal.Text(n.GetName()))
			}
		}
		return err
	})
	if err != nil {
		fmt.Fprintf(out, "warning: cannot ask which nodes listen for IPv4: %s\n", terminal.Text(err.Error()))
	}
}
