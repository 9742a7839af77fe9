package status

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/typed"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// graceObject is what `sources grace --json` prints.
type graceObject struct {
	GraceMS uint64 `json:"grace_ms"`
}

func graceCommand() *cobra.Command {
	var call cli.AdminCall
	c := &cobra.Command{
		Use:   "grace [DURATION]",
		Short: "Show or set how long leases are kept while their agent is down",
		Long: "While the agent of a source is away, the cluster does not learn which leases were renewed. A lease that runs out meanwhile is\n" +
			"overdue: DHCPv6 answers have it as if it had just been renewed, so routers keep its route. The grace time says for how long.\n\n" +
			"DURATION is unlimited, the default, or a time such as 3d, 72h or 30m. With 0, leases end by the clock. The time holds for the whole\n" +
			"cluster, and also for leases that are overdue already: a shorter time may end them at once, although clients may still use them.",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var set *adminv1.SetGraceRequest
			if len(args) > 0 {
				grace, err := parseGrace(args[0])
				if err != nil {
					return cli.WithUsage(cmd, err)
				}
				set = &adminv1.SetGraceRequest{GraceMs: uint64(grace.Milliseconds())}
			}
			return call.Ask(cmd.Context(), func(ctx context.Context, conn grpc.ClientConnInterface) error {
				ms, err := getOrSetGrace(ctx, conn, set)
				if err != nil {
					return err
				}
				if call.JSON {
					return cli.PrintJSON(cmd.OutOrStdout(), graceObject{ms})
				}
				_, err = fmt.Fprintln(cmd.OutOrStdout(), formatGrace(time.Duration(ms)*time.Millisecond))
				return err
			})
		},
	}
	call.Flags(c)
	return c
}

// unlimited is how store.EndlessGrace is written on the command line.
const unlimited = "unlimited"

func parseGrace(text string) (time.Duration, error) {
	if text == unlimited {
		return store.EndlessGrace, nil
	}
	grace, err := typed.Duration(text)
	if err != nil || grace < 0 || grace > store.MaxGrace {
		return 0, fmt.Errorf("grace time %q: want %s, 0, or a time such as 3d or 72h, at most %.0fd", text, unlimited, store.MaxGrace.Hours()/24)
	}
	return grace, nil
}

func formatGrace(grace time.Duration) string {
	if grace == store.EndlessGrace {
		return unlimited
	}
	return grace.String()
}

// getOrSetGrace returns the cluster's grace time in milliseconds. If the request set is not nil, it changes the grace time first.
func getOrSetGrace(ctx context.Context, conn grpc.ClientConnInterface, set *adminv1.SetGraceRequest) (uint64, error) {
	if set != nil {
		_, err := adminv1.NewGraceClient(conn).SetGrace(ctx, set)
		return set.GetGraceMs(), err
	}
	r, err := adminv1.NewAdminClient(conn).Sources(ctx, &adminv1.SourcesRequest{})
	return r.GetGraceMs(), err
}
