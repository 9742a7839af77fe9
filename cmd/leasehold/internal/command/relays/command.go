package relays

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/policy"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Command returns the command `leasehold relays`.
func Command() *cobra.Command {
	var call cli.AdminCall
	c := &cobra.Command{
		Use:   "relays [NAME|ADDRESS|RELAY-ID]",
		Short: "Show what each relay asked and got; add or remove a relay",
		Long: "List the relays of the policy and all other addresses that have asked, those in trouble first: their leases, their last query and\n" +
			"how it ended, and their subscription. Then come the relay-ids that leases have, and how many leases have no relay data.\n\n" +
			"With a name, rehearse a query of that relay: the exit status is 0 only if it would now get all of its leases. Then go through\n" +
			"the five steps from the DHCP server to that relay, and name the first that fails. Nodes know what they have sent, not whether\n" +
			"the relay made routes from it.\n\n" +
			"This needs no quorum. A node that restarts remembers only which relays must ask again.\n" +
			"Queries of `leasehold query` and `watch` are marked as trials, and raise no warning.\n" +
			"A reader does not see the address, client-id or remote-id that a query asked for.",
		Example: "  leasehold relays\n  leasehold relays bng-7",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return showOne(cmd, &call, args[0])
			}
			return showAll(cmd, &call)
		},
	}
	call.Flags(c)
	c.AddCommand(policy.AddCommand(), policy.RemoveCommand())
	return c
}

func showAll(cmd *cobra.Command, call *cli.AdminCall) error {
	report, relays, err := nodeclient.ListRelays(cmd.Context(), call, &adminv1.ListRelaysRequest{Brief: !call.JSON})
	if err != nil {
		return err
	}
	printUnreachableNodes(cmd.ErrOrStderr(), report)
	if !call.JSON {
		return PrintAll(cmd.OutOrStdout(), report, relays)
	}
	for _, r := range relays {
		if err := cli.PrintJSON(cmd.OutOrStdout(), objectOf(r)); err != nil {
			return err
		}
	}
	return nil
}

func showOne(cmd *cobra.Command, call *cli.AdminCall, name string) error {
	report, relays, err := nodeclient.ListRelays(cmd.Context(), call, &adminv1.ListRelaysRequest{Name: name})
	if err != nil {
		return err
	}
	printUnreachableNodes(cmd.ErrOrStderr(), report)
	if len(relays) == 0 {
		return fmt.Errorf("the policy has no relay %q, and no node remembers a query of one in the last %s.\n`leasehold relays` lists all that have asked, also those that were refused. %s",
			name, formatAge(report, report.GetSinceMs()), diagnose.NeverAsked)
	}
	overview, err := nodeclient.GetOverview(cmd.Context(), call, 0)
	if err != nil {
		return fmt.Errorf("ask for the findings about sources: %w", err)
	}
	var lacking error
	for _, r := range relays {
		steps, rehearsal := diagnose.Steps(report, r, overview.GetFindings()), diagnose.Rehearse(report, r, overview.GetFindings())
		if call.JSON {
			o := objectOf(r)
			o.Rehearsal, o.Steps = &rehearsal, steps
			err = cli.PrintJSON(cmd.OutOrStdout(), o)
		} else {
			err = printRelay(cmd.OutOrStdout(), report, r, rehearsal, steps)
		}
		if err != nil {
			return err
		}
		if rehearsal.State != diagnose.Passed {
			lacking = fmt.Errorf("%s may not get all of its leases", r.GetName())
		}
	}
	return lacking
}

// formatAge formats how long before the report an event happened. ms is the event's time in milliseconds since 1970.
func formatAge(report *adminv1.RelayReport, ms int64) string {
	return diagnose.Span(max(time.UnixMilli(report.GetNowMs()).Sub(time.UnixMilli(ms)), 0))
}
