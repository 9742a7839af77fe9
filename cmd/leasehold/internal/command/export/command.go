// Package export implements `leasehold export`, which writes the cluster's leases as a lease file of Kea.
package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/feed/kea"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Command returns the command `leasehold export`.
func Command() *cobra.Command {
	var call cli.AdminCall
	var keaConfig string
	var e export
	c := &cobra.Command{
		Use:   "export --kea-config FILE [--source NAME]...",
		Short: "Write the leases as a lease file, to give a Kea its leases back",
		Long: "Write the leases in force as a lease file for a Kea, on standard output. Kea starts with that file, and `kea-admin lease-upload`\n" +
			"takes it for a database. Kea's configuration gives the family and the subnet ids. The leases may be from any kind of source.\n\n" +
			"The file is whole, or nothing is written and the exit status is 1. Standard error names the leases that are outside of the\n" +
			"configuration's subnets, and the addresses that have two clients. An overdue lease is written as if it were just renewed.\n" +
			"See Give a DHCP server its leases back in docs/maintenance.md.",
		Example: "  leasehold export --kea-config /etc/kea/kea-dhcp6.conf > kea-leases6.csv",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if keaConfig == "" {
				return cli.WithUsage(cmd, errors.New("--kea-config must name the configuration file of the Kea that gets the leases"))
			}
			if e.file, err = kea.NewLeaseFile(keaConfig); err != nil {
				return err
			}
			return e.run(cmd, &call)
		},
	}
	call.Flag = cli.AddNodesFlag(c, &call.Cluster, "")
	c.Flags().DurationVar(&call.Timeout, "timeout", 0, "give up after this long (default: never)")
	c.Flags().StringVar(&keaConfig, "kea-config", "", "the configuration file of the Kea that gets the leases")
	c.Flags().StringArrayVar(&e.sources, "source", nil, "only the leases of this source; may be repeated (default: all)")
	c.Flags().BoolVar(&e.consistent, "consistent", true, "fail unless the node has everything that was acknowledged")
	return c
}

// run performs the export. It collects the lines in a temporary file, and prints them only at the end. So a failure prints no partial lease file, and the
// export can start again at another node.
func (e *export) run(cmd *cobra.Command, call *cli.AdminCall) error {
	spool, err := os.CreateTemp("", "leasehold-export")
	if err == nil {
		defer spool.Close()
		err = os.Remove(spool.Name()) // remove the open file at once, so that its personal data is never left behind
	}
	if err != nil {
		return fmt.Errorf("make a temporary file: %w", err)
	}
	var found *summary
	hasNoLeader := false
	err = call.Ask(cmd.Context(), func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		found, err = e.write(ctx, adminv1.NewAdminClient(conn), io.NewOffsetWriter(spool, 0))
		hasNoLeader = hasNoLeader || cli.NoLeader(err)
		return err
	})
	if err != nil && hasNoLeader {
		return fmt.Errorf("%w\n--consistent=false writes what one node has; new leases may be missing", err)
	} else if err != nil {
		return err
	}
	found.print(cmd.ErrOrStderr(), e.file)
	if found.written == 0 && found.outside.count > 0 {
		return errors.New("nothing was written: no lease is in a subnet of this configuration")
	}
	if _, err := io.Copy(cmd.OutOrStdout(), io.NewSectionReader(spool, 0, found.octets)); err != nil {
		return fmt.Errorf("write the leases: %w", err)
	}
	return nil
}
