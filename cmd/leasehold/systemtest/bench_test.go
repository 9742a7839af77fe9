package systemtest

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/bench"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestBenchTellsWhatNodesDid runs a small benchmark. Its notes name the nodes' work, so the metrics that it reads are there.
func TestBenchTellsWhatNodesDid(t *testing.T) {
	slowtest.SkipUnlessLong(t, "it takes all processors for a minute")
	binary, file := clitest.Binary(t), filepath.Join(t.TempDir(), "figures.json")
	cmd := exec.CommandContext(t.Context(), binary, "bench", "--bindings", "2000", "--only", "subscriptions,addresses,links,ipv4,alone,kea-file,count,day", "--dir", ".", "--windows", "2", "--against", binary, "--out", file)
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	rows, err := bench.Read(file)
	errtest.Must(t, err)
	for _, key := range []string{"addresses", "links.subnets", "against.ingest", "against.renewals", "alone.answer", "alone.peak", "alone.log", "kea-file",
		"count.p99", "count.took", "day.node.peak", "day.agent.memory", "day.lease.p99", "day.free.p99"} {
		if !slices.ContainsFunc(rows, func(r bench.Row) bool { return r.Key == key && r.Ratio > 0 }) {
			t.Errorf("no figure %s with a reference: %+v", key, rows)
		}
	}
	for _, work := range []string{"garbage collection on node", "state comparison on node"} {
		if !slices.ContainsFunc(rows, func(r bench.Row) bool { return strings.Contains(r.Note, work) }) {
			t.Errorf("no note says %q: %+v", work, rows)
		}
	}
}
