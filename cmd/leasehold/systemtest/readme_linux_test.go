package systemtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/query"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestReadmeBegins does what the README begins with, word for word, on a machine where nothing else listens, and then what the help of query
// shows.
func TestReadmeBegins(t *testing.T) {
	t.Parallel()
	program, host := clitest.Binary(t), netlab.New(t).Host("laptop")
	lines := strings.Split(strings.TrimSpace(strings.Join(clitest.CodeBlocks(t, "../README.md", "sh")[:2], "")), "\n")
	if len(lines) != 4 || !strings.HasPrefix(lines[0], "make run ") || !strings.HasPrefix(lines[1], "make test ") {
		t.Fatalf("the README begins with %q", lines)
	}
	run, err := exec.Command("make", "-C", "../../..", "--no-print-directory", "--dry-run", "--assume-old=build", "run").Output()
	errtest.Must(t, err)
	typed := func(line string) []string {
		line = "cd " + filepath.Dir(filepath.Dir(program)) + "\n" + strings.Replace(line, "bin/leasehold", "exec "+program, 1)
		return []string{"-i", "HOME=/nowhere", "TMPDIR=" + t.TempDir(), "PATH=/bin:/usr/bin", cli.NodeFileVariable + "=" + os.DevNull, "sh", "-c", line}
	}
	dev := host.Start("env", typed(strings.TrimSpace(string(run)))...)
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the nodes are ready", func() bool {
		if !dev.Running() {
			t.Fatalf("it ended: %s", dev.Output())
		}
		return strings.Contains(dev.Output(), "Ctrl-C")
	})
	if said := host.Run("env", typed(lines[2])...); strings.Count(said, "\nnode") != 3 {
		t.Errorf("%s\n%s", lines[2], said)
	}
	host.Run("env", typed("bin/leasehold ready")...)
	if said := host.Run("env", typed(lines[3])...); !strings.Contains(said, "\n  address 2001:db8:1000::1001 ") {
		t.Errorf("%s\n%s", lines[3], said)
	}
	examples := 0
	for line := range strings.SplitSeq(query.QueryCommand().Example, "\n") {
		if !strings.Contains(line, " query ") || strings.Contains(line, "--server") {
			continue
		}
		examples++
		if said := host.Run("env", typed(strings.Replace(line, "leasehold", "bin/leasehold", 1))...); !strings.Contains(said, "2001:db8:") {
			t.Errorf("%s\n%s", line, said)
		}
	}
	if examples < 5 {
		t.Errorf("the help of query has only %d examples that can be typed as they are", examples)
	}
	dev.Stop(time.Minute)
}
