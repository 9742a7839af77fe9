package status

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
)

// LinksCommand returns the command `leasehold links`.
func LinksCommand() *cobra.Command {
	var call cli.AdminCall
	c := &cobra.Command{
		Use:   "links",
		Short: "List the links that clients are on",
		Long: "List the links that clients are on: their prefixes, the link-addresses of their relays, and who defines them, as\n" +
			"source/link. \"(made up)\" is a link that no configuration defines: it follows from a lease. CLIENTS counts the clients with\n" +
			"a lease there. If there are IPv4 links, POOLS has the addresses for which a node says \"unassigned\" when they have no lease.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return call.Do(cmd.Context(), func(ctx context.Context, admin adminv1.AdminClient) error {
				r, err := admin.Links(ctx, &adminv1.LinksRequest{})
				if err != nil {
					return err
				}
				if call.JSON {
					return cli.PrintJSON(cmd.OutOrStdout(), linksJSON(r))
				}
				rows, head := make([][]string, 0, len(r.GetLinks())), []string{"LINK", "PREFIXES", "RELAYS", "DEFINED BY", "CLIENTS"}
				if slices.ContainsFunc(r.GetLinks(), func(l *adminv1.Link) bool { return !strings.Contains(l.GetRepresentative(), ":") }) {
					head = append(head, "POOLS")
				}
				for _, l := range r.GetLinks() {
					labels := strings.Join(l.GetLabels(), ", ")
					if labels == "" {
						labels = "(made up)"
					}
					rows = append(rows, []string{l.GetRepresentative(), strings.Join(l.GetPrefixes(), ", "), strings.Join(l.GetRelays(), ", "), labels,
						fmt.Sprint(l.GetClients()), strings.Join(l.GetPools(), ", ")}[:len(head)])
				}
				return cli.PrintTable(cmd.OutOrStdout(), head, rows)
			})
		},
	}
	call.Flags(c)
	return c
}

type linkObject struct {
	Link     string   `json:"link"`
	Prefixes []string `json:"prefixes"`
	Relays   []string `json:"relays"`
	Labels   []string `json:"labels"`
	Clients  uint64   `json:"clients"`
	Pools    []string `json:"pools,omitempty"`
}

func linksJSON(r *adminv1.LinksResponse) map[string][]linkObject {
	out := []linkObject{}
	for _, l := range r.GetLinks() {
		out = append(out, linkObject{Link: l.GetRepresentative(), Prefixes: orEmpty(l.GetPrefixes()), Relays: orEmpty(l.GetRelays()),
			Labels: orEmpty(l.GetLabels()), Clients: l.GetClients(), Pools: l.GetPools()})
	}
	return map[string][]linkObject{"links": out}
}

// orEmpty makes an absent list in the JSON of `leasehold links` print as [] rather than null.
func orEmpty(s []string) []string {
	if s == nil {
		return []string{}
	}
	return s
}
