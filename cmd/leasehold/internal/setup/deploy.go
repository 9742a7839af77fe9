package setup

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/setup/deployment"
	"github.com/leasehold/leasehold/internal/shell"
	"github.com/leasehold/leasehold/internal/typed"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// DeployCommand returns the command `leasehold deploy`.
func DeployCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "deploy",
		Short: "Write the configuration for a virtual IP (keepalived) or anycast (bird)",
		Long: "Write the complete configuration of keepalived (virtual addresses on one network) or bird (anycast by BGP) for every node\n" +
			"of a cluster, with the unit of the agent that tells them whether the node is ready. Copy the files to the nodes.",
	}
	c.AddCommand(deployKeepalivedCommand(), deployBirdCommand())
	return c
}

// deployFlags holds the flags that `deploy keepalived` and `deploy bird` share.
type deployFlags struct {
	call  cli.AdminCall
	nodes []string
	out   string
	plan  deployment.Plan
}

func (f *deployFlags) add(c *cobra.Command) {
	fl := c.Flags()
	f.call.Flag = cli.AddNodesFlag(c, &f.call.Cluster, "; every member gets its files")
	fl.DurationVar(&f.call.Timeout, "timeout", 10*time.Second, "give up asking the cluster after this long")
	fl.StringArrayVar(&f.nodes, "node", nil, "a node, name=address: its address on the network of relays or routers, or IPV6,IPV4; instead of --cluster")
	fl.StringVar(&f.out, "out", "", "folder to write to; each node gets a folder in it")
	fl.StringVar(&f.plan.Interface, "interface", "eth0", "the nodes' interface to relays or routers")
	fl.StringVar(&f.plan.HTTP, "http", deployment.DefaultHTTP, "http.listen of each node, as seen on its own machine")
	fl.StringVar(&f.plan.Binary, "binary", deployment.DefaultBinary, "path of leasehold on the nodes")
	_ = c.MarkFlagRequired("out") // the flag was defined above
}

// recordedFlags are the flags that are repeated in the command line at the top of each generated file. --node is added separately.
var recordedFlags = []string{"address", "peer", "as", "router-id", "router-ids", "interface", "advert", "unicast", "bfd", "http", "binary", "track-file",
	"birdc", "bird-socket"}

// completePlan sets the plan's nodes. It also sets the plan's command line, with which a user can generate the same files again.
func (f *deployFlags) completePlan(cmd *cobra.Command) error {
	var err error
	if len(f.nodes) > 0 {
		f.plan.Nodes, err = parseNodes(f.nodes)
	} else {
		err = f.call.Do(cmd.Context(), f.askNodes)
	}
	if err != nil {
		return err
	}
	line := []string{cmd.CommandPath()}
	for _, n := range f.plan.Nodes {
		var addresses []string
		for _, a := range n.Addresses() {
			addresses = append(addresses, a.String())
		}
		line = append(line, "--node", shell.Word(n.Name)+"="+shell.Word(strings.Join(addresses, ",")))
	}
	for _, name := range recordedFlags {
		fl := cmd.Flags().Lookup(name)
		if fl == nil || !fl.Changed {
			continue
		}
		values := []string{fl.Value.String()}
		if list, ok := fl.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, v := range values {
			line = append(line, "--"+name+"="+shell.Word(v))
		}
	}
	f.plan.Command = strings.Join(append(line, "--out", "."), " ")
	return nil
}

// parseNodes reads the nodes of `leasehold deploy`, each name=address.
func parseNodes(list []string) ([]deployment.Node, error) {
	var out []deployment.Node
	for _, s := range list {
		name, addresses, _ := strings.Cut(s, "=")
		n, ok := parseNodeAddresses(name, strings.Split(addresses, ",")...)
		if !ok {
			return nil, fmt.Errorf("--node %q: want name=address, such as node1=2001:db8:547::1, or node1=2001:db8:547::1,192.0.2.1", s)
		}
		out = append(out, n)
	}
	return out, nil
}

// parseNodeAddresses returns a node with these addresses. ok is false if an address is invalid, or if two have the same family.
func parseNodeAddresses(name string, addresses ...string) (n deployment.Node, ok bool) {
	n.Name = name
	for _, s := range addresses {
		switch a, err := typed.Address(s); {
		case err != nil || n.On(a).IsValid():
			return n, false
		case a.Is4():
			n.IPv4 = a
		default:
			n.Addr = a
		}
	}
	return n, true
}

// askNodes sets the plan's nodes to the members of the cluster, with their Raft addresses. It is used if no --node is given.
func (f *deployFlags) askNodes(ctx context.Context, admin adminv1.AdminClient) error {
	r, err := admin.Members(ctx, &adminv1.MembersRequest{})
	if err != nil {
		return err
	}
	if len(r.GetMembers()) == 0 {
		return cli.ErrAskNext
	}
	f.plan.Nodes = nil
	for _, m := range r.GetMembers() {
		host, _, err := net.SplitHostPort(m.GetRaftAddress())
		if err != nil {
			return fmt.Errorf("raft address of %s: %w", m.GetName(), err)
		}
		n, ok := parseNodeAddresses(m.GetName(), host)
		if !ok || n.IPv4.IsLoopback() {
			return fmt.Errorf("%s has the address %s, which is none on the network of relays or routers: list all nodes with --node name=address", m.GetName(), host)
		}
		f.plan.Nodes = append(f.plan.Nodes, n)
	}
	return nil
}

// write writes the files and prints their paths.
func (f *deployFlags) write(cmd *cobra.Command, files []deployment.File) error {
	if err := deployment.Write(f.out, files); err != nil {
		return err
	}
	for _, file := range files {
		if _, err := fmt.Fprintln(cmd.OutOrStdout(), filepath.Join(f.out, filepath.FromSlash(file.Path))); err != nil {
			return err
		}
	}
	return nil
}

func deployKeepalivedCommand() *cobra.Command {
	var f deployFlags
	var k deployment.Keepalived
	var addresses []string
	c := &cobra.Command{
		Use:   "keepalived --address ADDRESS/LENGTH --out FOLDER",
		Short: "Write keepalived's configuration for every node: virtual addresses on one network (VRRP)",
		Example: "  leasehold deploy keepalived --cluster [2001:db8:547::1]:5470 --address 2001:db8:547::547/64 --out deploy\n" +
			"  leasehold deploy keepalived --node a=2001:db8:547::1 --node b=2001:db8:547::2 --address 2001:db8:547::547/64 --out deploy",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			for _, s := range addresses {
				a, err := typed.Prefix(s)
				if err != nil {
					return fmt.Errorf("--address: %w", err)
				}
				k.Addresses = append(k.Addresses, a)
			}
			if err := f.completePlan(cmd); err != nil {
				return err
			}
			k.Plan = f.plan
			files, err := k.Files()
			if err != nil {
				return err
			}
			if slices.ContainsFunc(k.Addresses, func(a netip.Prefix) bool { return a.Addr().Is4() }) {
				f.warnIPv4(cmd)
			}
			return f.write(cmd, files)
		},
	}
	f.add(c)
	fl := c.Flags()
	fl.StringArrayVar(&addresses, "address", nil, "a virtual address, of IPv6 or IPv4, with its prefix length; several move independently")
	fl.IntVar(&k.RouterID, "router-id", deployment.DefaultRouterID, "virtual router id of the first address, 1 to 255, that nothing else on the network uses")
	fl.DurationVar(&k.Advert, "advert", deployment.DefaultAdvert, "time between VRRP advertisements; a dead machine is detected after three")
	fl.BoolVar(&k.Unicast, "unicast", false, "advertise to each node's address, for networks without multicast")
	fl.StringVar(&k.TrackFile, "track-file", deployment.TrackFile, "file in which the agent reports readiness to keepalived")
	_ = c.MarkFlagRequired("address") // the flag was defined above
	return c
}
