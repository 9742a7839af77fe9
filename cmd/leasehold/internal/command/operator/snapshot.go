package operator

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
)

// standardStream is the file name that means standard input or standard output.
const standardStream = "-"

// SnapshotCommand returns the command `leasehold snapshot`.
func SnapshotCommand() *cobra.Command {
	c := &cobra.Command{
		Use:        "snapshot",
		Short:      "Make a backup of the whole state, or restore a cluster from one",
		Aliases:    []string{"backup"},
		SuggestFor: []string{"restore"},
	}
	c.AddCommand(snapshotSaveCommand(), snapshotBackupCommand(), snapshotInspectCommand(), snapshotRestoreCommand())
	return c
}

func snapshotInspectCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:   "inspect FILE|-",
		Short: "Verify every checksum of a saved snapshot and show what it contains",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			in, err := openInput(cmd, args[0])
			if err != nil {
				return err
			}
			defer in.Close()
			info, err := fsm.VerifySnapshot(bufio.NewReaderSize(in, 1<<16))
			if err != nil {
				return snapshotFileError(args[0], err)
			}
			if asJSON {
				return cli.PrintJSON(cmd.OutOrStdout(), SnapshotJSON(args[0], info))
			}
			return printSnapshot(cmd.OutOrStdout(), "valid", info)
		},
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

func snapshotRestoreCommand() *cobra.Command {
	var file string
	var sets []string
	var asJSON bool
	c := &cobra.Command{
		Use:   "restore FILE|- [--config FILE]",
		Short: "Create a new cluster of one node from a saved snapshot",
		Long: "Create a new cluster from a saved snapshot, on one node with an empty data directory. The others then join it, also with\n" +
			"empty data directories. Use this only if the whole cluster is lost: while a survivor has its disk, `leasehold recover`\n" +
			"loses less.\n\n" +
			"Stop every node of the old cluster first. The new cluster has another id, but the old server DUID and settings. Feeders\n" +
			"notice this and feed everything again; subscribers of active leasequery learn that data is missing, and read everything\n" +
			"again. This works only if the clock of this machine is right.\n\n" +
			"The policy and the revoked certificates are those of the snapshot: repeat all later changes of them.\n\n" +
			"The file is verified before anything is written. After an error no new files remain.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			cfg, log, err := loadStoppedNode(cmd, file, sets)
			if err != nil {
				return err
			}
			if cfg.Cluster.NonVoter {
				return fmt.Errorf("%s has cluster.non_voter: true, but the first node of a cluster must be a voter: set it to false first", file)
			}
			in, err := openInput(cmd, args[0])
			if err != nil {
				return err
			}
			defer in.Close()
			cfg.DataDir = resolveDataDir(cfg.DataDir)
			restoreOwner, err := rememberOwner(cfg.DataDir)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, restoreOwner()) }()
			r := cluster.Restoration{DataDir: cfg.DataDir, Name: cfg.Name, RaftAddress: cmp.Or(cfg.Raft.Advertise, cfg.Raft.Listen),
				GRPCAddress: cmp.Or(cfg.GRPC.Advertise, cfg.GRPC.Listen)}
			done, err := cluster.Restore(cmd.Context(), r, bufio.NewReaderSize(in, 1<<16), log)
			if err != nil {
				return snapshotFileError(args[0], err)
			}
			if asJSON {
				printDocumentVersions(cmd.ErrOrStderr(), done.Documents)
				return cli.PrintJSON(cmd.OutOrStdout(), RestoredJSON(done))
			}
			return printRestored(cmd.OutOrStdout(), done)
		},
	}
	cli.AddNodeFile(c.Flags(), &file, &sets)
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

// openInput opens the snapshot that a command reads: a file, or standard input.
func openInput(cmd *cobra.Command, name string) (io.ReadCloser, error) {
	if name == standardStream {
		return io.NopCloser(cmd.InOrStdin()), nil
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err != nil {
		return nil, errors.Join(err, f.Close())
	} else if info.IsDir() {
		var list string
		if backups, _ := fs.Glob(os.DirFS(name), "leasehold-*Z"); len(backups) > 0 { // the container image has no ls
			list = "; name one of its backups:\n" + strings.Join(backups, "\n")
		}
		return nil, errors.Join(fmt.Errorf("%s is a directory%s", name, list), f.Close())
	}
	return f, nil
}

// snapshotObject is what `snapshot save --json` and `snapshot inspect --json` print.
type snapshotObject struct {
	File      string `json:"file"`
	ClusterID string `json:"cluster_id"`
	Level     uint32 `json:"format_level"`
	Index     uint64 `json:"index"`
	Term      uint64 `json:"term"`
	ClockMS   int64  `json:"clock_ms"`
	Size      uint64 `json:"size"`
}

// SnapshotJSON returns what --json prints.
func SnapshotJSON(file string, i fsm.SnapshotInfo) snapshotObject {
	return snapshotObject{File: file, ClusterID: i.ClusterID, Level: i.Level, Index: i.Index, Term: i.Term, ClockMS: int64(i.Clock), Size: i.Size}
}

func printSnapshot(w io.Writer, what string, i fsm.SnapshotInfo) error {
	_, err := terminal.Fprintf(w, "%s: cluster %s, entry %d of term %d, of %s, format level %d, %d octets\n", what, cmp.Or(i.ClusterID, "none"), i.Index, i.Term,
		formatTime(i.Clock), i.Level, i.Size)
	return err
}

// restoredObject is what `snapshot restore --json` prints.
type restoredObject struct {
	NodeID         string         `json:"node_id"`
	ClusterID      string         `json:"cluster_id"`
	SavedCluster   string         `json:"saved_cluster_id"`
	Index          uint64         `json:"index"`
	Level          uint32         `json:"format_level"`
	SavedMS        int64          `json:"saved_ms"`
	HistorySinceMS int64          `json:"history_since_ms"`
	Bindings       uint64         `json:"bindings"`
	Members        []memberObject `json:"members"`
}

// RestoredJSON returns what --json prints.
func RestoredJSON(r cluster.Restored) restoredObject {
	return restoredObject{NodeID: r.NodeID, ClusterID: r.ClusterID, SavedCluster: r.SavedCluster, Index: r.Index, Level: r.Level, SavedMS: int64(r.Saved),
		HistorySinceMS: int64(r.HistorySince), Bindings: r.Bindings, Members: storedMembersJSON(r.Members)}
}

func printRestored(w io.Writer, r cluster.Restored) error {
	terminal.Fprintf(w, "restored %s of cluster %s, entry %d, of %s\n", binding.FormatCount(r.Bindings, "binding", "bindings"), r.SavedCluster, r.Index, formatTime(r.Saved))
	terminal.Fprintf(w, "node %s creates cluster %s; its history begins at %s\n", r.NodeID, r.ClusterID, formatTime(r.HistorySince))
	printDocumentVersions(w, r.Documents)
	fmt.Fprintln(w, "start this node, then the others, each with an empty data directory. The cluster from now on:")
	fmt.Fprintln(w)
	return printMembership(w, r.Members)
}

// formatTime formats a cluster time as RFC 3339 in UTC.
func formatTime(t binding.Time) string { return time.UnixMilli(int64(t)).UTC().Format(time.RFC3339) }

// snapshotFileError adds the file's name to an error from reading a saved snapshot, and says what to do about damage.
func snapshotFileError(file string, err error) error {
	if errors.Is(err, fsm.ErrCorrupt) {
		return fmt.Errorf("%s is damaged, or is no snapshot. Use another backup, or make a new one if the cluster runs: %w", file, err)
	}
	return fmt.Errorf("%s: %w", file, err)
}
