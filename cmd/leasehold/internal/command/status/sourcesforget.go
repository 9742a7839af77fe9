package status

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// forgetObject is what `sources forget --json` prints.
type forgetObject struct {
	Source string `json:"source"`
	Ended  uint64 `json:"ended"`
	Passed uint64 `json:"passed"`
}

func forgetCommand() *cobra.Command {
	var call cli.AdminCall
	var missing, all, keep bool
	var agent string
	c := &cobra.Command{
		Use:   "forget SOURCE --missing|--agent NAME|--all",
		Short: "Remove leases of a source, if you know that they have ended",
		Long: "End leases that the cluster keeps because no source has reported their end. Relays that subscribe learn this, and withdraw\n" +
			"the routes. If a DHCP server is down or gone for good, do not forget its leases: clients still use them. Use\n" +
			"`leasehold sources maintenance` or `leasehold sources retire`.\n\n" +
			"--missing ends leases that a DHCP server had and no longer lists. Check first: if the server lost its lease database, its\n" +
			"clients still use them. TROUBLE in `leasehold sources` says how many there are. --agent ends the leases that this agent\n" +
			"was the last to send. --all ends all leases and links of the source. Stop the agents first.\n\n" +
			"A lease that another source or agent has also sent does not end: it passes to that one. Afterwards\n" +
			"the agents of this source send their leases again, and so do those whose leases were in conflict with it.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if all == (missing || agent != "") {
				return cli.WithUsage(cmd, errors.New("set what to forget: --missing, --agent NAME, or --all"))
			}
			if agent == "" && cmd.Flags().Changed("agent") { // this happens if a script passes an unset shell variable
				return cli.WithUsage(cmd, errors.New("--agent is empty: name one, or leave the flag out for all agents"))
			}
			if keep && (missing || agent == "") {
				return cli.WithUsage(cmd, errors.New("--keep-leases needs --agent NAME, and nothing else"))
			}
			return call.Ask(cmd.Context(), func(ctx context.Context, conn grpc.ClientConnInterface) error {
				r, err := adminv1.NewSourcesClient(conn).Forget(ctx, &adminv1.ForgetRequest{Source: args[0], Missing: missing, Instance: agent, KeepLeases: keep})
				if err != nil {
					return err
				}
				if call.JSON {
					return cli.PrintJSON(cmd.OutOrStdout(), forgetObject{args[0], r.GetEnded(), r.GetPassed()})
				}
				text := fmt.Sprintf("%s of %s ended", binding.FormatCount(r.GetEnded(), "lease", "leases"), args[0])
				if keep {
					text = fmt.Sprintf("%s no longer waits for agent %s; its leases stay until they run out, and overdue ones end now", args[0], agent)
				}
				if r.GetPassed() > 0 {
					text += fmt.Sprintf("; %d passed to other sources or agents that also have them", r.GetPassed())
				}
				_, err = fmt.Fprintln(cmd.OutOrStdout(), text)
				return err
			})
		},
	}
	call.Flags(c)
	c.Flags().BoolVar(&missing, "missing", false, "the leases that a DHCP server had and no longer lists")
	c.Flags().StringVar(&agent, "agent", "", "the leases that this agent was the last to send")
	c.Flags().BoolVar(&all, "all", false, "all leases and links of the source")
	c.Flags().BoolVar(&keep, "keep-leases", false, "with --agent: end only overdue leases; the same as leasehold sources retire")
	return c
}
