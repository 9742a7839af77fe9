package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/setup/clusterfiles"
)

// InitCommand returns the command `leasehold init`.
func InitCommand() *cobra.Command {
	var dir, database string
	var requested clusterfiles.Cluster
	var nonVoters, kea, isc, relays []string
	c := &cobra.Command{
		Use:   "init NODE=ADDRESS... --relays PREFIX",
		Short: "Write all files of a new cluster: a folder for each machine",
		Long: "Write a folder for each machine of a cluster, with its configuration, certificates and keys. Copy each folder to its\n" +
			"machine and install the package there. All connections use TLS, and each certificate says what its holder may do.\n\n" +
			"A node is NAME=ADDRESS. ADDRESS is the IPv4 or IPv6 address, or the DNS name, at which all others reach it; if NAME is\n" +
			"that DNS name, NAME is enough. Use three nodes or five. --kea and --isc-dhcp name DHCP servers in the same way; each gets\n" +
			"an agent beside it. Two that share their leases are one source: SOURCE/NAME=ADDRESS. If the Keas of this command keep\n" +
			"their leases in PostgreSQL, MariaDB or MySQL, add --kea-database.\n\n" +
			"--relays becomes the cluster's first policy; add later relays with `leasehold relays add`.\n\n" +
			"Run it again to add nodes, DHCP servers, operators and readers, or after you renewed certificates. It then names only new\n" +
			"machines for a whole copy; the others get certificates and keys alone. At a machine's first renewal its configuration moves\n" +
			"from NAME/etc to NAME/first-install, so that a copy of etc does not undo changes on the machine. If you correct an address\n" +
			"in cluster.yaml and delete the node's folder, all files get that address. The --out folder has the authority and all keys:\n" +
			"keep it safe, and away from the nodes.",
		Example: "  leasehold init node1=2001:db8::1 node2=2001:db8::2 node3=2001:db8::3 --kea kea1=2001:db8::10 --relays 2001:db8:ffff::/48\n" +
			"  leasehold init node4=2001:db8::4 node5=2001:db8::5\n" +
			"  leasehold init --non-voter far1=2001:db8:f::1 --reader prometheus\n" +
			"  leasehold init --kea sql/kea4=2001:db8::40 --kea sql/kea5=2001:db8::50 --kea-database 'postgres://leasehold@db.example.net/kea?sslmode=verify-full'\n" +
			"  leasehold init --kea pair/kea2=2001:db8::20 --kea pair/kea3=2001:db8::30 --operator alice --support helpdesk",
		RunE: func(cmd *cobra.Command, args []string) error {
			requested.Operators, requested.Support, requested.Readers = splitAtCommas(requested.Operators), splitAtCommas(requested.Support), splitAtCommas(requested.Readers)
			if err := parseMachines(&requested, splitAtCommas(args), splitAtCommas(nonVoters), splitAtCommas(kea), splitAtCommas(isc), splitAtCommas(relays)); err != nil {
				return cli.WithUsage(cmd, err)
			}
			if err := requested.SetDatabase(database); err != nil {
				return cli.WithUsage(cmd, err)
			}
			w, err := clusterfiles.Write(dir, &requested)
			if err != nil {
				return err
			}
			_, err = fmt.Fprint(cmd.OutOrStdout(), w.Next(newNameChecker(cmd.Context(), cmd.OutOrStdout())))
			return err
		},
	}
	fl := c.Flags()
	fl.StringArrayVar(&relays, "relays", nil, "prefix or address from which relays ask; may be repeated, or a list with commas. Other addresses get no answers")
	fl.StringArrayVar(&kea, "kea", nil, "a DHCP server with ISC Kea, NAME=ADDRESS; may be repeated, or a list with commas")
	fl.StringVar(&database, "kea-database", "", "the SQL database of these --kea servers, without the password: postgres://USER@HOST/DATABASE, or mysql://…")
	fl.StringArrayVar(&isc, "isc-dhcp", nil, "a DHCP server with ISC dhcpd, NAME=ADDRESS; may be repeated, or a list with commas")
	fl.StringArrayVar(&requested.Operators, "operator", nil, "a person who may administer the cluster; may be repeated, or a list with commas (default: one called "+clusterfiles.Operator+")")
	fl.StringArrayVar(&requested.Support, "support", nil, "a person or a help desk that may search for clients and change nothing; may be repeated, or a list with commas")
	fl.StringArrayVar(&nonVoters, "non-voter", nil, "a node without a vote, as for a distant region, NAME=ADDRESS; may be repeated, or a list with commas")
	fl.StringArrayVar(&requested.Readers, "reader", nil, "a program that may read status and metrics, such as Prometheus; may be repeated, or a list with commas")
	fl.BoolVar(&requested.IPv4, "ipv4", false, "also DHCPv4: nodes answer on port 67, and each agent also feeds the DHCPv4 server of its machine, as SOURCE-ipv4")
	fl.BoolVar(&requested.Subscriptions, "subscriptions", false, "let relays subscribe to changes (active leasequery), in clear text; Linux routers with leasehold routes then have each change at once")
	fl.StringVar(&requested.Name, "name", "", "the cluster's name (default: leasehold)")
	fl.StringVar(&dir, "out", "cluster", "folder to write to")
	return c
}

// newNameChecker returns a function that reports whether DNS knows a name. All its lookups share a deadline of five seconds, and a name counts
// as known if its lookup times out. If out is not a terminal, every name counts as known, so that scripts do not wait for DNS.
func newNameChecker(ctx context.Context, out io.Writer) func(string) bool {
	end := time.Now().Add(5 * time.Second)
	return func(name string) bool {
		if f, ok := out.(*os.File); !ok || !term.IsTerminal(int(f.Fd())) {
			return true
		}
		within, cancel := context.WithDeadline(ctx, end)
		defer cancel()
		_, err := net.DefaultResolver.LookupHost(within, name)
		return !isUnknownName(err)
	}
}

// isUnknownName reports whether DNS has answered that there is no such name. It is false for a slow or broken DNS server.
func isUnknownName(err error) bool {
	answer, ok := errors.AsType[*net.DNSError](err)
	return ok && answer.IsNotFound
}

// splitAtCommas splits each value at commas, so that users can repeat a flag or give it a list.
func splitAtCommas(given []string) (out []string) {
	for _, list := range given {
		for one := range strings.SplitSeq(list, ",") {
			out = append(out, strings.TrimSpace(one))
		}
	}
	return out
}

// parseMachines parses the nodes, DHCP servers and relays of the command line, and adds them to the cluster.
func parseMachines(requested *clusterfiles.Cluster, voters, nonVoters, kea, isc, relays []string) error {
	for i, s := range slices.Concat(voters, nonVoters) {
		n, err := clusterfiles.ParseNode(s)
		if err != nil {
			return err
		}
		n.NonVoter = i >= len(voters)
		requested.Nodes = append(requested.Nodes, n)
	}
	for i, s := range slices.Concat(kea, isc) {
		kind := clusterfiles.Kea
		if i >= len(kea) {
			kind = clusterfiles.ISCDHCP
		}
		server, err := clusterfiles.ParseServer(kind, s)
		if err != nil {
			return err
		}
		requested.Servers = append(requested.Servers, server)
	}
	for _, s := range relays {
		p, err := clusterfiles.ParseRelays(s)
		if err != nil {
			return err
		}
		requested.Relays = append(requested.Relays, p)
	}
	return nil
}
