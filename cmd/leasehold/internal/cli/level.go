package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// AskAtLevel is Ask for a call that needs the given format level. If a node does not know the call, the error names the nodes to upgrade.
func (a *AdminCall) AskAtLevel(ctx context.Context, level uint32, f func(context.Context, grpc.ClientConnInterface) error) error {
	return a.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		err := f(ctx, conn)
		if status.Code(err) != codes.Unimplemented {
			return err
		}
		r, _ := adminv1.NewAdminClient(conn).Status(ctx, &adminv1.StatusRequest{}) // without it, the nodes are not named
		var old []string
		for _, n := range r.GetNodes() {
			if n.GetMaxFormatLevel() < level && n.GetState() != "unreachable" {
				old = append(old, n.GetName())
			}
		}
		if len(old) == 0 {
			old = []string{"all nodes"}
		}
		return fmt.Errorf("this needs format level %d, which not all nodes read: upgrade %s", level, strings.Join(old, ", "))
	})
}

// ChangeFlags is Flags for a command that changes the policy or the revocations.
func (a *AdminCall) ChangeFlags(c *cobra.Command) {
	a.Flags(c)
	a.Timeout, c.Flags().Lookup("timeout").DefValue = config.ChangeTimeout, config.ChangeTimeout.String()
}
