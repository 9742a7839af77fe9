package status

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/internal/notready"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Command returns the command `leasehold status`.
func Command() *cobra.Command {
	var call cli.AdminCall
	var hash bool
	c := &cobra.Command{
		Use:   "status",
		Short: "Show whether the nodes are well: ready, leader, leases, warnings",
		Long: "Show the state of every node. APPLIED is the newest log entry that it has applied, FRESH how long ago it last proved that it\n" +
			"lacks no change. Below the table are the warnings and critical findings of `leasehold doctor`. The exit status only says\n" +
			"whether a node has answered: for scripts, use doctor.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := fetchStatus(cmd.Context(), call, hash)
			if err != nil {
				return err
			}
			r.Leader = diagnose.Leader(r)
			if r.GetLeader() == "" && r.GetFounding() == nil { // also with --json: the exit status only says whether a node has answered
				why := "no node that was asked knows a leader. The cluster has one only while a majority of its voters run and reach each other"
				if call.Flag.OwnNode() && localNodeRemoved(cmd.Context()) {
					why = "this machine's node was removed from the cluster. To ask another: --cluster HOST"
				}
				fmt.Fprintln(cmd.ErrOrStderr(), "leasehold: "+why)
			}
			if unnamed := call.Flag.Unnamed(); unnamed != "" && term.IsTerminal(int(os.Stderr.Fd())) { // scripts may take any text on standard error for a failure
				fmt.Fprintln(cmd.ErrOrStderr(), "leasehold: "+unnamed)
			}
			if call.JSON {
				return cli.PrintJSON(cmd.OutOrStdout(), statusJSON(r))
			}
			if err := printStatus(cmd.OutOrStdout(), r); err != nil {
				return err
			}
			printFindings(cmd.Context(), cmd.OutOrStdout(), &call, r)
			return nil
		},
	}
	call.Flags(c)
	call.Flag.Agent = true // an agent's certificate may read the status
	c.Flags().BoolVar(&hash, "state-hash", false, "compute a hash of each node's active leases and links; it leaves out the rest, such as conflicts, maintenance and which other servers have a lease")
	return c
}

// fetchStatus returns the status from the first node that knows a leader. Other nodes are skipped, because a node that has just started knows no
// members yet. If no node knows a leader, fetchStatus returns the answer that lists the most nodes.
func fetchStatus(ctx context.Context, call cli.AdminCall, hash bool) (best *adminv1.StatusResponse, err error) {
	err = call.Do(ctx, func(ctx context.Context, admin adminv1.AdminClient) error {
		r, err := admin.Status(ctx, &adminv1.StatusRequest{StateHash: hash})
		if err != nil {
			return err
		}
		if best == nil || r.GetLeader() != "" || countListedNodes(r) > countListedNodes(best) {
			best = r
		}
		if r.GetLeader() == "" {
			return cli.ErrAskNext
		}
		return nil
	})
	if best != nil {
		return best, nil
	}
	return nil, err
}

func countListedNodes(r *adminv1.StatusResponse) int {
	return len(r.GetNodes()) + len(r.GetFounding().GetNodes())
}

// statusObject is what `status --json` prints.
type statusObject struct {
	ClusterID  string               `json:"cluster_id"`
	Leader     string               `json:"leader"`
	Term       uint64               `json:"term"`
	ServerDUID string               `json:"server_duid"`
	ClockMS    int64                `json:"clock_ms"`
	SinceMS    int64                `json:"history_since_ms"`
	Nodes      []nodeObject         `json:"nodes"`
	Others     []otherClusterObject `json:"other_clusters,omitempty"`

	SurvivesNodeLoss bool            `json:"survives_node_loss"` // whether the next node may be stopped
	Founding         *foundingObject `json:"founding,omitempty"` // only before there is a cluster
}

type foundingObject struct {
	Expected uint32       `json:"expected"`
	Nodes    []nodeObject `json:"nodes"`
}

type nodeObject struct {
	ID           string   `json:"id"`
	Name         string   `json:"name"`
	State        string   `json:"state"`
	Voter        bool     `json:"voter"`
	AppliedIndex uint64   `json:"applied_index"`
	FreshMS      uint64   `json:"fresh_ms"` // 2^64-1 means never or unknown; scripts find such nodes by `> 30000`
	Bindings     uint64   `json:"bindings"`
	Ready        bool     `json:"ready"`
	Reasons      []string `json:"reasons,omitempty"`
	Version      string   `json:"version,omitempty"`
	RaftAddress  string   `json:"raft_address,omitempty"`
	GRPCAddress  string   `json:"grpc_address,omitempty"`
	StateHash    string   `json:"state_hash,omitempty"`
	Level        uint32   `json:"format_level,omitempty"`
	MaxLevel     uint32   `json:"max_format_level,omitempty"`
	WallOffsetMS int64    `json:"wall_offset_ms"`
	TLSMode      string   `json:"tls_mode,omitempty"`
	TLSNotAfter  int64    `json:"tls_not_after,omitempty"` // seconds since 1970
	Policy       string   `json:"policy,omitempty"`        // requestors can move between nodes on which this value is equal
}

func statusJSON(r *adminv1.StatusResponse) statusObject {
	o := statusObject{ClusterID: r.GetClusterId(), Leader: r.GetLeader(), Term: r.GetTerm(), ServerDUID: fmt.Sprintf("%x", r.GetServerDuid()),
		ClockMS: r.GetClockMs(), SinceMS: r.GetHistorySinceMs(), Nodes: nodesJSON(r.GetNodes())}
	o.Others, o.SurvivesNodeLoss = otherClustersJSON(r.GetOtherClusters()), diagnose.CheckRedundancy(r) == nil
	if f := r.GetFounding(); f != nil {
		o.Founding = &foundingObject{Expected: f.GetExpected(), Nodes: nodesJSON(f.GetNodes())}
	}
	return o
}

func nodesJSON(nodes []*adminv1.NodeStatus) []nodeObject {
	out := []nodeObject{}
	for _, n := range nodes {
		out = append(out, nodeObject{
			ID: n.GetId(), Name: n.GetName(), State: n.GetState(), Voter: n.GetVoter(), AppliedIndex: n.GetAppliedIndex(),
			FreshMS: n.GetFreshMs(), Bindings: n.GetBindings(), Ready: n.GetReady(), Reasons: n.GetReasons(), Version: n.GetVersion(),
			RaftAddress: n.GetRaftAddress(), GRPCAddress: n.GetGrpcAddress(), StateHash: n.GetStateHash(),
			Level: n.GetFormatLevel(), MaxLevel: n.GetMaxFormatLevel(), WallOffsetMS: n.GetWallOffsetMs(),
			TLSMode: n.GetTlsMode(), TLSNotAfter: n.GetTlsNotAfter(), Policy: n.GetPolicy(),
		})
	}
	return out
}

func printStatus(w io.Writer, r *adminv1.StatusResponse) error {
	if f := r.GetFounding(); f != nil {
		return printFounding(w, f)
	}
	leader := r.GetLeader()
	if leader == "" {
		leader = "none"
		if slices.ContainsFunc(r.GetNodes(), func(n *adminv1.NodeStatus) bool { return n.GetReady() || n.GetState() == "unreachable" }) {
			leader = "unknown" // a ready node may follow one, and a silent one may lead
		}
	}
	terminal.Fprintf(w, "cluster %s  leader %s  term %d  server DUID %s\n\n", orDash(r.GetClusterId()), leader, r.GetTerm(), orDash(fmt.Sprintf("%x", r.GetServerDuid())))
	head := []string{"NODE", "STATE", "VOTER", "APPLIED", "FRESH", "BINDINGS", "VERSION", "READY"}
	secure := slices.ContainsFunc(r.GetNodes(), usesTLS)
	if secure {
		head = append(head, "TLS")
	}
	rows := make([][]string, 0, len(r.GetNodes()))
	for _, n := range r.GetNodes() {
		row := []string{n.GetName(), n.GetState(), cli.YesNo(n.GetVoter()), fmt.Sprint(n.GetAppliedIndex()), formatFreshness(n.GetFreshMs()),
			fmt.Sprint(n.GetBindings()), cmp.Or(n.GetVersion(), "-"), formatReadiness(n)}
		if n.GetState() == "unreachable" { // the node's numbers are not known
			row[3], row[4], row[5] = "-", "-", "-"
		}
		if secure {
			row = append(row, cmp.Or(n.GetTlsMode(), "-"))
		}
		if n.GetStateHash() != "" {
			row = append(row, n.GetStateHash()[:min(16, len(n.GetStateHash()))])
		}
		rows = append(rows, row)
	}
	if err := cli.PrintTable(w, head, rows); err != nil {
		return err
	}
	if err := diagnose.CheckRedundancy(r); err != nil {
		terminal.Fprintf(w, "\nthe cluster does not survive the loss of one more node: %v\n", err)
	} else {
		fmt.Fprint(w, "\nthe cluster survives the loss of any one node\n")
	}
	printNextCertificateExpiry(w, r.GetNodes())
	return nil
}

// printFounding prints the status of a cluster that does not exist yet: what the node waits for, and which nodes it has found.
func printFounding(w io.Writer, f *adminv1.Founding) error {
	rows := make([][]string, 0, len(f.GetNodes()))
	founders := 0
	for _, n := range f.GetNodes() {
		if n.GetVoter() {
			founders++
		}
		rows = append(rows, []string{n.GetName(), n.GetState(), n.GetGrpcAddress(), cmp.Or(n.GetVersion(), "-"), formatReadiness(n)})
	}
	switch {
	case slices.ContainsFunc(f.GetNodes(), func(n *adminv1.NodeStatus) bool { return notready.IsReceiving(n.GetReasons()) }):
		fmt.Fprint(w, "the cluster exists: a new node knows its members when it has caught up\n\n")
	case f.GetExpected() == 0:
		fmt.Fprint(w, "no cluster yet: the node waits to join one\n\n")
	case founders == int(f.GetExpected()):
		terminal.Fprintf(w, "no cluster yet: all %d nodes are there, and begin it now\n\n", founders)
	default:
		terminal.Fprintf(w, "no cluster yet: it begins when exactly %d nodes are there (cluster.bootstrap_expect); now there are %d\n\n", f.GetExpected(), founders)
	}
	return cli.PrintTable(w, []string{"NODE", "STATE", "GRPC", "VERSION", "READY"}, rows)
}

// formatReadiness returns a node's READY column: yes or no, with the reasons.
func formatReadiness(n *adminv1.NodeStatus) string {
	if n.GetState() == "unreachable" { // a finding has the reason
		return "does not answer"
	}
	if len(n.GetReasons()) == 0 {
		return cli.YesNo(n.GetReady())
	}
	if notready.Has(n.GetReasons(), notready.Partial, notready.Isolated) { // several reasons with one cause, which a finding explains
		var kinds []string
		for _, r := range n.GetReasons() {
			kinds = append(kinds, string(notready.KindOf(r)))
		}
		return "no (" + strings.Join(kinds, ", ") + ")"
	}
	return cli.YesNo(n.GetReady()) + " (" + strings.Join(n.GetReasons(), "; ") + ")"
}

// formatFreshness formats the FRESH column: how long ago a node last proved that it was up to date.
func formatFreshness(ms uint64) string {
	if ms == math.MaxUint64 {
		return "never"
	}
	return fmt.Sprintf("%d ms", ms)
}
