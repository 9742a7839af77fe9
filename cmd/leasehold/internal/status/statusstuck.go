package status

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// leaderless reports whether a node says that it does not know who leads.
func leaderless(n *adminv1.NodeStatus) bool {
	return slices.ContainsFunc(n.GetReasons(), func(reason string) bool { return strings.HasPrefix(reason, "no leader") })
}

// ownRemoved reports whether this machine's node says that it is no member any more. Its answer to Status lists only those that are.
func ownRemoved(ctx context.Context) bool {
	own, err := cli.OwnNode()
	if err != nil || own.HTTP == "" {
		return false
	}
	err = cli.CheckReady(ctx, own.HTTP, time.Second)
	return err != nil && strings.Contains(err.Error(), "removed: ")
}

// printMissingFounders prints, below the table of `leasehold status`, why a new cluster does not start yet.
func printMissingFounders(w io.Writer, f *adminv1.Founding) {
	founders := 0
	for _, n := range f.GetNodes() {
		switch {
		case n.GetState() == "unreachable":
			cli.Fprintf(w, "\n%s was found, but does not answer: all nodes must be able to reach %s (TCP)\n", n.GetName(), n.GetGrpcAddress())
		case n.GetState() != "starting" && leaderless(n):
			cli.Fprintf(w, "\n%s is in a cluster that has no leader yet. If this lasts for more than a minute, it has the data of an earlier cluster:\n"+
				"start the other nodes of that earlier cluster. If nobody needs that cluster, empty the data directory of %s (docs/recovery.md), and set its\n"+
				"cluster.bootstrap_expect to that of the new nodes: they have no cluster yet that it could join\n", n.GetName(), n.GetName())
		}
		if n.GetVoter() {
			founders++
		}
	}
	if founders < int(f.GetExpected()) {
		fmt.Fprint(w, "\na node that is missing here does not run, or its gossip port is not open to all nodes (5472, TCP and UDP)\n")
	}
}

// printUnreachable prints, below the table of `leasehold status`, why nodes do not answer the node that was asked.
func printUnreachable(w io.Writer, nodes []*adminv1.NodeStatus) {
	space := "\n"
	for _, n := range nodes {
		if n.GetState() == "unreachable" && len(n.GetReasons()) > 0 {
			cli.Fprintf(w, space+"%s does not answer at %s: %s\n", n.GetName(), n.GetGrpcAddress(), cli.WithoutAddress(n.GetGrpcAddress(), strings.Join(n.GetReasons(), "; ")))
			space = ""
		}
	}
}

// printCutOff prints, below the table, which nodes the leader does not reach. A node that has just started is also listed for a moment.
func printCutOff(w io.Writer, r *adminv1.StatusResponse) {
	if r.GetLeader() == "" {
		return
	}
	for _, n := range r.GetNodes() {
		if _, port, err := net.SplitHostPort(n.GetRaftAddress()); err == nil && leaderless(n) {
			cli.Fprintf(w, "\n%s does not hear the leader. If this lasts for more than 20 seconds, its port %s is not open to all nodes (TCP)\n", n.GetName(), port)
		}
	}
}

// printPolicies says below the table of `leasehold status` that nodes answer requestors differently: a relay would notice only when it moves to
// another node. Nodes of different versions may differ by that alone.
func printPolicies(w io.Writer, nodes []*adminv1.NodeStatus, differences func() []string) {
	first := slices.IndexFunc(nodes, func(n *adminv1.NodeStatus) bool { return n.GetPolicy() != "" })
	if first < 0 {
		return
	}
	for _, n := range nodes[first+1:] {
		if of := nodes[first]; n.GetPolicy() != "" && n.GetPolicy() != of.GetPolicy() && n.GetVersion() == of.GetVersion() {
			cli.Fprintf(w, "\n%s and %s do not answer all relays alike: compare `requestors`, `relay_data`, `active` and `sensitive_options` in their leasehold.yaml\n", of.GetName(), n.GetName())
			for _, line := range differences() {
				cli.Fprintf(w, "  %s\n", line)
			}
			return
		}
	}
}
