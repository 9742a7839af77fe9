package systemtest

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestLibraryMetrics: what Raft and gossip measure themselves reaches the nodes' metrics, under the names that dashboards have. They go to a
// registry that depends on the versions of those libraries, so an upgrade can lose all of them in silence.
func TestLibraryMetrics(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	list, err := os.ReadFile("testdata/librarymetrics.txt")
	errtest.Must(t, err)
	missing := strings.Fields(string(list))
	ctx := clitest.Deadline(t, time.Minute)
	defer func() {
		if t.Failed() {
			t.Logf("no node has %q", missing)
		}
	}()
	clitest.Until(t, ctx, "some node has each", func() bool {
		var all strings.Builder
		for _, n := range c.Nodes {
			_, text := httpGet(ctx, n, "/metrics")
			all.WriteString(text)
		}
		var still []string
		for _, name := range missing {
			if !strings.Contains(all.String(), "\n# TYPE "+name+" ") {
				still = append(still, name)
			}
		}
		missing = still
		return len(missing) == 0
	})
}

// TestMetricsFollowConventions: promtool may complain only of the libraries' own names, which are released.
func TestMetricsFollowConventions(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("needs promtool, of Debian's package prometheus")
	}
	ctx, all := clitest.Deadline(t, time.Minute), ""
	for _, n := range startCluster(t, 3).Nodes {
		_, text := httpGet(ctx, n, "/metrics")
		all += text
		check := exec.CommandContext(ctx, "promtool", "check", "metrics")
		check.Stdin = strings.NewReader(text)
		out, err := check.CombinedOutput()
		const complaints = 3 // its exit status; 1 is for text that it cannot parse
		if err != nil && check.ProcessState.ExitCode() != complaints {
			t.Fatalf("%v: %s", err, out)
		}
		for line := range strings.Lines(string(out)) {
			name, _, _ := strings.Cut(line, " ") // the libraries' sink has the name as help, unless it is told another
			if !strings.Contains(text, "# HELP "+name+" "+name+"\n") && !strings.Contains(text, "# HELP "+name+" Deprecated: use ") {
				t.Errorf("%s: %s", n.Name, line)
			}
		}
	}
	for _, name := range []string{"proposals_total", "candidacies_total", "leaderships_total", "heartbeat_timeouts_total", "commit_duration_seconds_count",
		"leader_write_duration_seconds_count", "follower_write_duration_seconds_count", "apply_duration_seconds_count"} {
		if !regexp.MustCompile(`\nleasehold_raft_` + name + ` [1-9]`).MatchString(all) {
			t.Errorf("no node has counted leasehold_raft_%s", name)
		}
	}
}
