package find

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/query"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/searchtext"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Command returns the command `leasehold find`.
func Command() *cobra.Command {
	var call cli.AdminCall
	var relay string
	c := &cobra.Command{
		Use:   "find TEXT",
		Short: "Find a client by address, MAC address, DUID, host name or line",
		Long: "Find clients, and show their leases, relay and port, source, conflicts, and the leases that have ended lately.\n\n" +
			"TEXT is an address, a prefix or an address inside one, a MAC address or a DUID in any usual spelling, or part of a host\n" +
			"name, interface-id, circuit-id, remote-id or subscriber-id. Case does not matter. Up to 5 clients are shown whole, up to 200 in a\n" +
			"table. A client that is shown whole comes with those of the other address family that seem to be the same customer.\n" +
			"Without a leader a node answers from its own copy, and says how old that is.\n\n" +
			"Exit status: 0 if a client was found, also one whose leases have ended; 3 if none was found; 1 for anything else.",
		Example:    "  leasehold find 0000.5e00.532a\n  leasehold find 2001:db8:100:4c00::1\n  leasehold find 'pon 1/3/12'",
		SuggestFor: []string{"search", "lookup", "grep"},
		RunE: func(cmd *cobra.Command, args []string) error {
			text := strings.Join(args, " ")
			if relay != "" && text != "" {
				return cli.WithUsage(cmd, errors.New("give either a text or --relay"))
			}
			if _, err := searchtext.Read(cmp.Or(relay, text)); err != nil {
				return cli.WithUsage(cmd, err)
			}
			r, err := nodeclient.Find(cmd.Context(), &call, &adminv1.FindRequest{Text: cmp.Or(relay, text), Relay: relay})
			if err != nil {
				return err
			}
			if relay != "" && r.RelayLeases == nil {
				return errors.New(r.GetCutShort())
			}
			return printAnswer(cmd, r, call.JSON)
		},
	}
	call.Flags(c)
	c.Flags().StringVar(&relay, "relay", "", "in place of TEXT: the clients behind the relay of this name, with the leases that leasehold relays counts")
	return c
}

// printAnswer prints the clients of an answer. On standard error it prints how the search text was interpreted.
func printAnswer(cmd *cobra.Command, r *adminv1.FindResponse, asJSON bool) error {
	stderr, clients := cmd.ErrOrStderr(), clientinfo.Present(r)
	terminal.Fprintf(stderr, "leasehold: read as %s\n", strings.Join(r.GetReadAs(), "; or "))
	if r.GetStale() {
		terminal.Fprintf(stderr, "leasehold: no leader has confirmed this answer: it is from the copy of %s, which is %v old\n", r.GetNode(),
			(time.Duration(r.GetAgeMs()) * time.Millisecond).Round(time.Second))
	}
	switch {
	case len(clients) == 0 && r.GetCutShort() != "":
		return errors.New("no client was found, but the search was cut short: " + r.GetCutShort())
	case len(clients) == 0:
		return cli.ExitStatus{Code: query.ExitNothing, Message: "no client was found, neither by a lease nor by one that has ended lately. " +
			"`leasehold doctor` says whether leases of a DHCP server may be missing"}
	case asJSON:
		for _, c := range clients {
			if err := cli.PrintJSON(cmd.OutOrStdout(), c); err != nil {
				return err
			}
		}
	default:
		if err := printClients(cmd.OutOrStdout(), clients); err != nil {
			return fmt.Errorf("write the clients: %w", err)
		}
	}
	if r.GetCutShort() != "" {
		terminal.Fprintf(stderr, "leasehold: the search was cut short: %s\n", r.GetCutShort())
	}
	return nil
}
