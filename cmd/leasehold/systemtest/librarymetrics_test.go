package systemtest

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
)

// TestMetricsFollowConventions checks the nodes' metrics with promtool. It also checks that Raft's counters are above zero. Raft's metrics come
// through a registry that depends on the versions of the libraries, so a library upgrade can lose all of them without any error.
func TestMetricsFollowConventions(t *testing.T) {
	t.Parallel()
	_, noPromtool := exec.LookPath("promtool")
	ctx, all := clitest.Deadline(t, time.Minute), ""
	for _, n := range startCluster(t, 3).Nodes {
		_, text := httpGet(ctx, n, "/metrics")
		all += text
		if noPromtool != nil {
			continue
		}
		check := exec.CommandContext(ctx, "promtool", "check", "metrics")
		check.Stdin = strings.NewReader(text)
		if out, err := check.CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", n.Name, err, out)
		}
	}
	for _, name := range []string{"proposals_total", "candidacies_total", "leaderships_total", "heartbeat_timeouts_total", "commit_duration_seconds_count",
		"leader_write_duration_seconds_count", "follower_write_duration_seconds_count", "apply_duration_seconds_count"} {
		if !regexp.MustCompile(`\nleasehold_raft_` + name + ` [1-9]`).MatchString(all) {
			t.Errorf("no node has counted leasehold_raft_%s", name)
		}
	}
	if noPromtool != nil {
		t.Skip("the conventions need promtool, of Debian's package prometheus")
	}
}
