package status

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// LinksCommand returns the command `leasehold links`.
func LinksCommand() *cobra.Command {
	var call cli.AdminCall
	c := &cobra.Command{
		Use:   "links",
		Short: "List the links (subnets) that clients are on, and how full their pools are",
		Long: "List the links that clients are on: their prefixes, the link-addresses of their relays, and who defines them, as\n" +
			"source/link. \"(made up)\" is a link that no configuration defines: it follows from a lease. CLIENTS counts the clients with\n" +
			"a lease there. If there are IPv4 links, POOLS has the addresses for which a node says \"unassigned\" when they have no lease.\n" +
			"NAME is the link's name in the DHCP server's configuration. USED says how full its pools are, for each kind. The IPv4 subnets\n" +
			"of a shared network count together, and addresses that Kea holds back as declined count as used. In a large cluster, USED\n" +
			"may be a minute or two old.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return call.Ask(cmd.Context(), func(ctx context.Context, conn grpc.ClientConnInterface) error {
				r, err := adminv1.NewAdminClient(conn).Links(ctx, &adminv1.LinksRequest{})
				if err != nil {
					return err
				}
				counts, err := adminv1.NewRelaysClient(conn).CountLinks(ctx, &adminv1.CountLinksRequest{})
				if err != nil {
					fmt.Fprintln(cmd.ErrOrStderr(), "names and the use of pools are left out:", terminal.Text(status.Convert(err).Message()))
				}
				links := linkObjects(r.GetLinks(), counts.GetLinks())
				if call.JSON {
					return cli.PrintJSON(cmd.OutOrStdout(), map[string][]linkObject{"links": links})
				}
				return printLinks(cmd.OutOrStdout(), links)
			})
		},
	}
	call.Flags(c)
	return c
}

type linkObject struct {
	Link     string       `json:"link"`
	Prefixes []string     `json:"prefixes"`
	Relays   []string     `json:"relays"`
	Labels   []string     `json:"labels"`
	Clients  uint64       `json:"clients"`
	Pools    []string     `json:"pools,omitempty"`
	Name     string       `json:"name,omitempty"`
	PoolUse  []poolObject `json:"pool_use,omitempty"`

	used []string // PoolUse as text, for the table
}

type poolObject struct {
	Kind   string   `json:"kind"`
	Leases uint64   `json:"leases"`
	Size   float64  `json:"size"`
	Used   float64  `json:"used"`
	Pools  []string `json:"pools"`

	Declined uint64 `json:"declined,omitempty"`
}

// linkObjects combines each link with its counts. It matches them by the first prefix and the first label, because two links may have the same
// first prefix.
func linkObjects(links []*adminv1.Link, counts []*adminv1.LinkCount) []linkObject {
	byKey, out := map[[2]string]*adminv1.LinkCount{}, []linkObject{}
	for _, c := range counts {
		byKey[[2]string{c.GetPrefix(), cmp.Or(c.GetLabels()...)}] = c
	}
	for _, l := range links {
		c := byKey[[2]string{cmp.Or(l.GetPrefixes()...), cmp.Or(l.GetLabels()...)}]
		o := linkObject{Link: l.GetRepresentative(), Prefixes: orEmpty(l.GetPrefixes()), Relays: orEmpty(l.GetRelays()),
			Labels: orEmpty(l.GetLabels()), Clients: l.GetClients(), Pools: l.GetPools(), Name: c.GetName()}
		for _, p := range c.GetPoolUse() {
			o.PoolUse = append(o.PoolUse, poolObject{p.GetKind(), p.GetLeases(), p.GetSize(), p.GetUsed(), p.GetPools(), p.GetDeclined()})
			o.used = append(o.used, fmt.Sprintf("%d %% (%s)", int(100*p.GetUsed()), diagnose.PoolUse(p)))
		}
		out = append(out, o)
	}
	return out
}

func printLinks(w io.Writer, links []linkObject) error {
	head, rows := []string{"LINK", "PREFIXES", "RELAYS", "DEFINED BY", "CLIENTS"}, make([][]string, len(links))
	for i, l := range links {
		rows[i] = []string{l.Link, strings.Join(l.Prefixes, ", "), strings.Join(l.Relays, ", "), cmp.Or(strings.Join(l.Labels, ", "), "(made up)"), fmt.Sprint(l.Clients)}
	}
	column := func(title string, needs func(linkObject) bool, cell func(linkObject) string) {
		if slices.ContainsFunc(links, needs) {
			head = append(head, title)
			for i, l := range links {
				rows[i] = append(rows[i], cell(l))
			}
		}
	}
	column("POOLS", func(l linkObject) bool { return !strings.Contains(l.Link, ":") }, func(l linkObject) string { return strings.Join(l.Pools, ", ") })
	column("NAME", func(l linkObject) bool { return l.Name != "" }, func(l linkObject) string { return l.Name })
	column("USED", func(l linkObject) bool { return len(l.used) > 0 }, func(l linkObject) string { return strings.Join(l.used, ", ") })
	return cli.PrintTable(w, head, rows)
}

// orEmpty replaces a nil slice with an empty slice, so that JSON shows [] instead of null.
func orEmpty(s []string) []string {
	if s == nil {
		return []string{}
	}
	return s
}
