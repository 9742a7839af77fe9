package status

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// serverObject is what `sources maintenance --json` and `sources retire --json` print.
type serverObject struct {
	Source string `json:"source"`
	Server string `json:"server,omitempty"`
}

func maintenanceCommand() *cobra.Command {
	var call cli.AdminCall
	var partner bool
	c := &cobra.Command{
		Use:   "maintenance SOURCE SERVER",
		Short: "Say that a DHCP server is down for a while",
		Long: "Say that a DHCP server is down, for maintenance or after a failure. The cluster stops waiting for its agent: free\n" +
			"addresses are answered again, and leases that nobody renews run out. Leases that are overdue because of it end now.\n\n" +
			"Run it after the server has stopped, and never for a server that gives leases: those could be called free. SERVER is\n" +
			"the name below AGENT in `leasehold sources`.\n\n" +
			"The server counts again by itself when its agent starts or sends a lease, or when its partner has contact with it again.",
		Example: "  leasehold sources maintenance kea server2",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if partner == (len(args) == 2) {
				return cli.WithUsage(cmd, errors.New("name the server that is down, as below AGENT in `leasehold sources`, or use --partner"))
			}
			return markServerAbsent(cmd, &call, args, adminv1.Absence_ABSENCE_MAINTENANCE)
		},
	}
	call.Flags(c)
	c.Flags().BoolVar(&partner, "partner", false, "instead of SERVER: the partner that has never had an agent")
	return c
}

func retireCommand() *cobra.Command {
	var call cli.AdminCall
	c := &cobra.Command{
		Use:   "retire SOURCE [SERVER]",
		Short: "Say that a DHCP server is gone for good",
		Long: "Say that a DHCP server is gone for good; without SERVER, all servers of the source. Stop the server and its agent\n" +
			"first. The cluster stops waiting for that agent, and forgets the server's IPv4 pools. The leases stay until they run\n" +
			"out, because clients still use them. Overdue leases end now.\n\n" +
			"SERVER is the name below AGENT in `leasehold sources`. If its agent starts again, the server counts again.",
		Example: "  leasehold sources retire old-kea\n  leasehold sources retire kea server2",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return markServerAbsent(cmd, &call, args, adminv1.Absence_ABSENCE_RETIRED)
		},
	}
	call.Flags(c)
	return c
}

// markServerAbsent runs `sources maintenance` or `sources retire`. args is the source and, optionally, the server.
func markServerAbsent(cmd *cobra.Command, call *cli.AdminCall, args []string, absence adminv1.Absence) error {
	r, who, result := &adminv1.ForgetRequest{Source: args[0], KeepLeases: true, Absence: absence}, args[0], "is retired; its leases stay until they run out, and overdue ones end now"
	if absence == adminv1.Absence_ABSENCE_MAINTENANCE {
		who, result = "the partner in "+args[0], "is in maintenance; it counts again when it returns"
	}
	if len(args) == 2 {
		if r.Instance, who = args[1], args[1]+" of "+args[0]; r.Instance == "" { // this happens if a script passes an unset shell variable
			return cli.WithUsage(cmd, errors.New("the name of the server is empty"))
		}
	}
	return call.Ask(cmd.Context(), func(ctx context.Context, conn grpc.ClientConnInterface) error {
		if _, err := adminv1.NewSourcesClient(conn).Forget(ctx, r); err != nil {
			return err
		}
		if call.JSON {
			return cli.PrintJSON(cmd.OutOrStdout(), serverObject{r.Source, r.Instance})
		}
		terminal.Fprintf(cmd.OutOrStdout(), "%s %s\n", who, result)
		return nil
	})
}
