package operator

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/backup"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diskspace"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm"
)

// backupRun is one run of `leasehold snapshot backup`.
type backupRun struct {
	call    cli.AdminCall
	keep    int
	every   time.Duration
	dataDir string // the data directory of this machine's node; empty if it is not known
}

func snapshotBackupCommand() *cobra.Command {
	var b backupRun
	c := &cobra.Command{
		Use:   "backup FOLDER",
		Short: "Add a verified snapshot to a folder, and remove the oldest ones",
		Long: "Save a snapshot from this machine's node into FOLDER, read it again to verify it, and then remove all but the newest --keep\n" +
			"backups of this cluster. The package runs this every day after: systemctl enable --now leasehold-backup.timer\n\n" +
			"With --every it records the outcome in the node's data directory. From then on the node reports the finding backup-old\n" +
			"when the newest backup is older than twice that time.",
		Example: "  leasehold snapshot backup /var/lib/leasehold-backup --keep 7 --every 24h",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if b.keep < 1 || b.every < 0 {
				return cli.WithUsage(cmd, errors.New("--keep must be at least 1, and --every must not be negative"))
			}
			if b.every > 0 {
				cfg, _, err := config.Load(cli.NodeFile(), cli.FindNodeSets())
				if err != nil {
					return fmt.Errorf("--every needs the configuration of this machine's node: %w", err)
				}
				b.dataDir = cfg.DataDir
			}
			file, info, err := b.addBackup(cmd, args[0])
			if b.every > 0 {
				err = errors.Join(err, backup.Note(b.dataDir, b.every, time.Now(), err))
			}
			if err != nil {
				return err
			}
			if b.call.JSON {
				return cli.PrintJSON(cmd.OutOrStdout(), SnapshotJSON(file, info))
			}
			return printSnapshot(cmd.OutOrStdout(), "saved and verified "+terminal.Text(file), info)
		},
	}
	b.call.Flags(c)
	b.call.Flag.Local = true
	c.Flags().Lookup("timeout").DefValue = "0s"
	b.call.Timeout = 0
	c.Flags().IntVar(&b.keep, "keep", 7, "how many backups to keep")
	c.Flags().DurationVar(&b.every, "every", 0, "how often a timer runs this command, for the finding backup-old")
	return c
}

func (b *backupRun) addBackup(cmd *cobra.Command, folder string) (string, fsm.SnapshotInfo, error) {
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return "", fsm.SnapshotInfo{}, fmt.Errorf("make the folder of the backups: %w", err)
	}
	return backup.Add(folder, b.keep, time.Now(), func(file string) error {
		if err := b.checkFreeSpace(folder); err != nil {
			return err
		}
		_, err := (&saver{file: file, consistent: true}).save(cmd, &b.call)
		return err
	})
}

// checkFreeSpace returns an error if less than the size of two snapshots would be free after the backup. The folder is often on the node's
// disk, and a node stops if its disk is full.
func (b *backupRun) checkFreeSpace(folder string) error {
	if b.dataDir == "" {
		return nil
	}
	free, _ := diskspace.Measure(folder)
	if _, size := diskspace.Measure(b.dataDir); free != nil && *free < 3*size {
		return fmt.Errorf("%s has %d MB free, less than three snapshots of %d MB: make room there", folder, *free/1e6, size/1e6)
	}
	return nil
}
