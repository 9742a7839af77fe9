package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/shell"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// printHints prints commands that the user can copy to inspect the cluster. lease is a leased address for the examples, or "" if there is none.
func printHints(out io.Writer, cluster *localcluster.Cluster, lease string) {
	asked := defaultNodes()
	unnamed := asked[0] == cluster.GRPC()[0]
	section := func(title string, commands ...string) {
		fmt.Fprintf(out, "\n%s:\n", title)
		if hasIdentity() {
			fmt.Fprintf(out, "  export %s=\n", cli.CertificateVariable) // this cluster speaks clear text
		}
		if !unnamed {
			fmt.Fprintf(out, "  export %s=%s\n", cli.ClusterVariable, shell.Word(strings.Join(cluster.GRPC(), ",")))
		}
		for _, c := range commands {
			fmt.Fprintf(out, "  %s %s\n", shell.Word(os.Args[0]), c)
		}
	}
	server := " --server " + shell.Word(strings.Join(cluster.Leasequery(), ","))
	if strings.Contains(lease, ".") {
		section("In another terminal", "status", "find "+lease)
		if at := cluster.DHCPv4(); len(at) > 0 {
			fmt.Fprintf(out, "  %s query %s --server %s\n", shell.Word(os.Args[0]), lease, strings.Join(at, ","))
		}
	} else if lease != "" {
		section("In another terminal", "status", "query "+lease+server, "watch"+server)
	} else {
		section("There are no leases yet. In another terminal, follow those of a Kea on this machine",
			"feed kea --leases /var/lib/kea/kea-leases6.csv --kea-config /etc/kea/kea-dhcp6.conf --source kea-a --cluster "+shell.Word(strings.Join(cluster.GRPC(), ",")))
		section("While that runs, in a third terminal", "status", "bindings", "query ADDRESS"+server, "watch"+server)
	}
	if nodes := cluster.GRPC(); unnamed && len(nodes) > 1 && !slices.Contains(asked, nodes[1]) {
		fmt.Fprintf(out, "\nIf you stop the first node, add%s to query and watch, and type this for other commands:\n  export %s=%s\n",
			server, cli.ClusterVariable, shell.Word(strings.Join(nodes, ",")))
	}
	fmt.Fprintln(out)
}

// reportExits prints a message for each node that exits, with the command that starts it again. It returns when ctx ends.
func reportExits(ctx context.Context, out io.Writer, cluster *localcluster.Cluster) {
	var waiting sync.WaitGroup
	for _, n := range cluster.Nodes {
		waiting.Go(func() {
			select {
			case <-n.Exited():
				fmt.Fprintf(out, "%s ended. To start it again, type in another terminal: %s server --config %s\nStop it there before you stop `leasehold dev`\n", n.Name, shell.Word(os.Args[0]), shell.Word(n.Config))
			case <-ctx.Done():
			}
		})
	}
	<-ctx.Done()
	waiting.Wait()
}

// hasIdentity reports whether commands present a client certificate by default.
func hasIdentity() bool {
	f := cli.NodesFlag{Nodes: new([]string)}
	return f.IdentityFromUser() == nil && f.Identity != (config.Identity{})
}

// defaultNodes returns the nodes that commands such as `leasehold status` ask by default.
func defaultNodes() []string {
	f := cli.NodesFlag{Nodes: new([]string), Agent: true}
	if err := f.FromUser(); err != nil {
		return []string{""}
	}
	if f.From == "" {
		f.FromNode()
	}
	return *f.Nodes
}

// anyLease returns the address of any one lease or delegated prefix in the cluster, or "" if there is none.
func anyLease(ctx context.Context, cluster *localcluster.Cluster) (lease string, err error) {
	call := cli.AdminCall{Cluster: cluster.GRPC()}
	err = call.Do(ctx, func(ctx context.Context, admin adminv1.AdminClient) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := admin.ListBindings(ctx, &adminv1.ListBindingsRequest{Consistent: true})
		if err != nil {
			return err
		}
		r, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case len(r.GetBindings()) > 0:
			b := r.GetBindings()[0]
			if lease = b.GetAddress(); lease == "" {
				lease, _, _ = strings.Cut(b.GetPrefix(), "/")
			}
		}
		return nil
	})
	return lease, err
}
