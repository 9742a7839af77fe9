package policy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
)

// AddCommand returns the command `leasehold relays add`.
func AddCommand() *cobra.Command {
	var call cli.AdminCall
	var relayID string
	c := &cobra.Command{
		Use:   "add NAME ADDRESS|PREFIX...",
		Short: "Let a relay ask, at all nodes",
		Long: "Add a relay to the cluster's policy, with the addresses that it asks from. When the command returns, every ready node answers\n" +
			"it. If the relay is there already, it gets these addresses in addition. It may ask for everything, unless a stanza covers its\n" +
			"address: then it keeps the rights of that stanza.",
		Example: "  leasehold relays add bng-7 2001:db8:ffff::7 --relay-id 00:03:00:01:02:00:5e:00:53:07",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			added := config.Policy{Relays: []config.Relay{{Name: args[0], Addresses: strings.FieldsFunc(strings.Join(args[1:], ","), func(r rune) bool { return r == ',' }), RelayID: relayID}}}
			if err := added.Check(); err != nil {
				if wrong, ok := errors.AsType[*config.Error](err); ok { // the user has written no file, and no list of relays
					wrong.File = "the relay"
					for i, p := range wrong.Problems {
						wrong.Problems[i].Key = strings.TrimPrefix(p.Key, "relays[0].")
					}
				}
				return fmt.Errorf("nothing was changed: %w", err)
			}
			r, err := Edit(cmd.Context(), &call, false, func(p *config.Policy) error {
				addRelay(p, added.Relays[0])
				return nil
			})
			if err != nil {
				return err
			}
			return printChange(cmd, &call, r, false)
		},
	}
	call.ChangeFlags(c)
	c.Flags().StringVar(&relayID, "relay-id", "", "the relay's id, in hex or as text:ID, which it sends as OPTION_RELAY_ID, or in option 82 of DHCPv4")
	return c
}

func addRelay(p *config.Policy, r config.Relay) {
	i := slices.IndexFunc(p.Relays, func(o config.Relay) bool { return o.Name == r.Name })
	if i < 0 {
		p.Relays = append(p.Relays, r)
		return
	}
	known := &p.Relays[i]
	known.RelayID = cmp.Or(r.RelayID, known.RelayID)
	for _, a := range r.Addresses {
		if !slices.Contains(known.Addresses, a) {
			known.Addresses = append(known.Addresses, a)
		}
	}
}

// RemoveCommand returns the command `leasehold relays remove`.
func RemoveCommand() *cobra.Command {
	var call cli.AdminCall
	c := &cobra.Command{
		Use:   "remove NAME",
		Short: "Remove a relay from the cluster's policy",
		Long: "Remove a relay from the cluster's policy. Its running answers and subscriptions end, and its next query is refused. If a\n" +
			"stanza still lets it ask, the command says which, and in which node's file.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := Edit(cmd.Context(), &call, false, func(p *config.Policy) error {
				n := len(p.Relays)
				if p.Relays = slices.DeleteFunc(p.Relays, func(r config.Relay) bool { return r.Name == args[0] }); len(p.Relays) == n {
					return fmt.Errorf("the cluster's policy has no relay called %q%s", args[0], stanzaHint(cmd, &call, p, args[0]))
				}
				return nil
			})
			if err != nil {
				return err
			}
			return printChange(cmd, &call, r, false)
		},
	}
	call.ChangeFlags(c)
	return c
}

// stanzaHint returns a hint for a user who gave the name of a stanza instead of a relay. The hint says where that stanza is defined.
func stanzaHint(cmd *cobra.Command, call *cli.AdminCall, p *config.Policy, name string) string {
	has := func(p config.Policy) bool {
		return slices.ContainsFunc(p.Requestors, func(r config.Requestor) bool { return r.Name == name })
	}
	if has(*p) {
		return ". It has a stanza of that name: remove it with `leasehold policy get` and `policy apply`"
	}
	files, _ := AskFiles(cmd.Context(), call) // the error is ignored, because the files are needed only for a hint
	var nodes []string
	for _, f := range files {
		if file, err := policydoc.FromJSON(f.GetPolicy()); err == nil && has(file) {
			nodes = append(nodes, f.GetNode())
		}
	}
	if len(nodes) == 0 {
		return ": `leasehold policy get` lists them"
	}
	return ". A stanza of that name is in the file of " + strings.Join(nodes, ", ") + ": remove it there, and reload"
}
