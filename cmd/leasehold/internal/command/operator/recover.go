package operator

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cluster/rpc"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/revocation"
)

// RecoverCommand returns the command `leasehold recover`.
func RecoverCommand() *cobra.Command {
	var file string
	var sets []string
	var r cluster.Recovery
	var asJSON bool
	c := &cobra.Command{
		Use:   "recover [--config FILE] --lost NODE …",
		Short: "Continue with one survivor of a cluster that lost its quorum forever",
		Long: "Turn one survivor of a cluster that lost its quorum forever into a new cluster, which the others then join. Never do this\n" +
			"while you can bring back a majority of the voters: bring them back instead.\n\n" +
			"Stop every survivor, and compare what `leasehold recover inspect` says of each. Choose the one whose newest entry has the\n" +
			"highest term; if terms are equal, the highest entry. Run this command only there, and name every other member with --lost.\n" +
			"Then start this node, and the others with empty data directories.\n\n" +
			"All that this node has is then valid, even if no quorum ever had it. What only the lost members had is gone. Feeders\n" +
			"notice this and feed everything again; subscribers of active leasequery read everything again. This works only if the\n" +
			"clock of this machine is right. The data directory keeps a copy of the old state. The node gets a new id, so that no\n" +
			"former member can disturb it. Repeat the revocations and the changes of the policy that this node has missed.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			cfg, log, err := loadStoppedNode(cmd, file, sets)
			if err != nil {
				return err
			}
			if cfg.Cluster.NonVoter {
				return fmt.Errorf("%s has cluster.non_voter: true, but the surviving node must be a voter: set it to false first", file)
			}
			restoreOwner, err := rememberOwner(cfg.DataDir)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, restoreOwner()) }()
			pool, err := newPeerPool(cfg, log)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, pool.Close()) }()
			r.DataDir, r.Name, r.Peers = cfg.DataDir, cfg.Name, rpc.NewPeers(pool)
			r.RaftAddress, r.GRPCAddress = cmp.Or(cfg.Raft.Advertise, cfg.Raft.Listen), cmp.Or(cfg.GRPC.Advertise, cfg.GRPC.Listen)
			done, err := cluster.Recover(cmd.Context(), r, log)
			if err != nil {
				return explainRecoverError(err, cfg.DataDir, log)
			}
			if err := resetRevocations(cfg.DataDir, done.Documents[fsm.DocumentRevocations]); err != nil {
				return fmt.Errorf("the node is recovered, but remove its %s before you start it: %w", revocation.File, err)
			}
			if asJSON {
				printDocumentVersions(cmd.ErrOrStderr(), done.Documents)
				return cli.PrintJSON(cmd.OutOrStdout(), RecoveredJSON(done))
			}
			return printRecovered(cmd.OutOrStdout(), done)
		},
	}
	cli.AddNodeFile(c.PersistentFlags(), &file, &sets)
	c.PersistentFlags().BoolVar(&asJSON, "json", false, "print JSON")
	c.Flags().StringArrayVar(&r.Lost, "lost", nil, "a lost member, by name or id; name every other member")
	c.AddCommand(inspectCommand(&file, &sets, &asJSON))
	return c
}

// newPeerPool returns a connection pool with the node's own credentials. Nodes that require TLS would not answer without them.
func newPeerPool(cfg config.Config, log *slog.Logger) (*rpc.Pool, error) {
	if !cfg.Cluster.TLS.Mode.TakesTLS() {
		return rpc.NewPool(nil), nil
	}
	files := cfg.ClusterCredentials()
	files.Logger = log
	credentials, err := mtls.Load(files)
	if err != nil {
		return nil, fmt.Errorf("cannot ask whether the other nodes run; nothing was changed: %w", err)
	}
	return rpc.NewPool(credentials), nil
}

func inspectCommand(file *string, sets *[]string, asJSON *bool) *cobra.Command {
	return &cobra.Command{
		Use:   "inspect [--config FILE]",
		Short: "Show what a stopped node has on disk",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			cfg, log, err := loadStoppedNode(cmd, *file, *sets)
			if err != nil {
				return err
			}
			restoreOwner, err := rememberOwner(cfg.DataDir)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, restoreOwner()) }()
			i, err := cluster.Inspect(cfg.DataDir, log)
			if err != nil {
				return err
			}
			if *asJSON {
				return cli.PrintJSON(cmd.OutOrStdout(), InspectionJSON(i))
			}
			return printInspection(cmd.OutOrStdout(), i)
		},
	}
}

// loadStoppedNode loads the configuration of a stopped node, for `leasehold recover` and `snapshot restore`. It also returns a logger that
// prints only warnings and errors.
func loadStoppedNode(cmd *cobra.Command, file string, sets []string) (config.Config, *slog.Logger, error) {
	cfg, _, err := config.Load(file, sets)
	if wrong := (*config.Error)(nil); errors.As(err, &wrong) && len(sets) == 0 {
		err = fmt.Errorf("%w\nIf `leasehold server` has --set here, as in containers, give this command the same", err)
	}
	return cfg, slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelWarn})), err
}

// explainRecoverError extends the error of a refused `leasehold recover` with the list of members that this node knows.
func explainRecoverError(err error, dir string, log *slog.Logger) error {
	if !errors.Is(err, cluster.ErrInvalid) && !errors.Is(err, cluster.ErrNoMember) {
		return err
	}
	i, ierr := cluster.Inspect(dir, log)
	if ierr != nil {
		return err
	}
	var names []string
	for _, m := range i.Members {
		names = append(names, fmt.Sprintf("%s (%s)", m.Name, m.ID))
	}
	return fmt.Errorf("%w\nmembers: %s\nNothing was changed.", err, strings.Join(names, ", "))
}

func printInspection(w io.Writer, i cluster.Inspection) error {
	terminal.Fprintf(w, "node %s of cluster %s\n", i.NodeID, cmp.Or(i.ClusterID, "none"))
	terminal.Fprintf(w, "newest entry %d of term %d, newest snapshot %d, newest term seen %d\n", i.LastIndex, i.LastTerm, i.SnapshotIndex, i.Term)
	if i.BrokenOff {
		fmt.Fprintln(w, "a recovery was begun here and not ended: run leasehold recover again")
	}
	if i.Diverged {
		fmt.Fprintln(w, "THIS NODE HAS DIVERGED: its state is wrong, and nothing can be recovered from it")
	}
	terminal.Fprintf(w, "membership of entry %d:\n\n", i.MembersIndex)
	return printMembership(w, i.Members)
}

func printMembership(w io.Writer, members []cluster.Member) error {
	rows := make([][]string, 0, len(members))
	for _, m := range members {
		rows = append(rows, []string{m.Name, m.ID, cli.YesNo(m.Voter), m.RaftAddress, m.GRPCAddress})
	}
	return cli.PrintTable(w, []string{"NODE", "ID", "VOTER", "RAFT", "GRPC"}, rows)
}

func printRecovered(w io.Writer, r cluster.Recovered) error {
	terminal.Fprintf(w, "node %s is now %s; everything up to entry %d counts as committed\n", r.OldID, r.NewID, r.LastIndex)
	terminal.Fprintf(w, "copy of what was before: %s\n", r.Backup)
	terminal.Fprintf(w, "history begins at %s; feeders and subscribers are told, and read or send everything again\n", formatTime(r.HistorySince))
	fmt.Fprintln(w, "if scripts push leases, run them again")
	printDocumentVersions(w, r.Documents)
	fmt.Fprintln(w, "start this node, then the others, each with an empty data directory. The cluster from now on:")
	fmt.Fprintln(w)
	return printMembership(w, r.Members)
}

// inspectionObject is what `recover inspect --json` prints.
type inspectionObject struct {
	NodeID        string         `json:"node_id"`
	ClusterID     string         `json:"cluster_id"`
	Term          uint64         `json:"term"`
	LastIndex     uint64         `json:"last_index"`
	LastTerm      uint64         `json:"last_term"`
	SnapshotIndex uint64         `json:"snapshot_index"`
	MembersIndex  uint64         `json:"members_index"`
	Members       []memberObject `json:"members"`
	BrokenOff     bool           `json:"broken_off,omitempty"`
	Diverged      bool           `json:"diverged,omitempty"`
}

// InspectionJSON returns what --json prints.
func InspectionJSON(i cluster.Inspection) inspectionObject {
	return inspectionObject{NodeID: i.NodeID, ClusterID: i.ClusterID, Term: i.Term, LastIndex: i.LastIndex, LastTerm: i.LastTerm,
		SnapshotIndex: i.SnapshotIndex, MembersIndex: i.MembersIndex, Members: storedMembersJSON(i.Members), BrokenOff: i.BrokenOff, Diverged: i.Diverged}
}

// recoveredObject is what `recover --json` prints.
type recoveredObject struct {
	OldID          string         `json:"old_id"`
	NewID          string         `json:"new_id"`
	Backup         string         `json:"backup"`
	LastIndex      uint64         `json:"last_index"`
	HistorySinceMS int64          `json:"history_since_ms"`
	Members        []memberObject `json:"members"`
}

// RecoveredJSON returns what --json prints.
func RecoveredJSON(r cluster.Recovered) recoveredObject {
	return recoveredObject{OldID: r.OldID, NewID: r.NewID, Backup: r.Backup, LastIndex: r.LastIndex, HistorySinceMS: int64(r.HistorySince),
		Members: storedMembersJSON(r.Members)}
}

func storedMembersJSON(members []cluster.Member) []memberObject {
	out := []memberObject{}
	for _, m := range members {
		out = append(out, memberObject{ID: m.ID, Name: m.Name, RaftAddress: m.RaftAddress, GRPCAddress: m.GRPCAddress, Voter: m.Voter, Gossip: "unknown"})
	}
	return out
}
