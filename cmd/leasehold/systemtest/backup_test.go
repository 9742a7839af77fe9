package systemtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// TestBackupsAndTheirAge: backups that fail or stop are a finding, also after a restart, and the next good one ends it.
func TestBackupsAndTheirAge(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	ctx, n, folder := clitest.Deadline(t, 2*time.Minute), startCluster(t, 1).Nodes[0], t.TempDir()
	backup := func(folder, every string) bool {
		cmd := exec.CommandContext(ctx, clitest.Binary(t), "snapshot", "backup", folder, "--keep", "1", "--every", every)
		cmd.Env = append(os.Environ(), cli.NodeFileVariable+"="+n.Config)
		out, err := cmd.CombinedOutput()
		t.Logf("%s", out)
		return err == nil
	}
	finding := func(want string) {
		t.Helper()
		clitest.Until(t, ctx, "the finding backup-old is: "+want, func() bool {
			o, err := adminv1.NewMonitorClient(connOf(t, n)).GetOverview(ctx, &adminv1.GetOverviewRequest{})
			out := fmt.Sprint(o.GetFindings())
			return err == nil && strings.Contains(out, "backup-old") == (want != "") && strings.Contains(out, want)
		})
	}
	finding("")
	if backup(filepath.Join(n.Config, "no folder"), "1h") {
		t.Error("a backup below a file has worked")
	}
	finding("not a directory")
	clitest.Until(t, ctx, "a backup", func() bool { return backup(folder, "1s") })
	errtest.Must(t, n.Kill())
	errtest.Must(t, n.Start())
	finding("the newest backup of node1 is ")
	clitest.Until(t, ctx, "a backup", func() bool { return backup(folder, "1h") })
	finding("")
	files, err := os.ReadDir(folder)
	if err != nil || len(files) != 1 {
		t.Fatalf("the folder has %v, %v", files, err)
	}
	requireRun(t, "snapshot", "inspect", filepath.Join(folder, files[0].Name()))
}
