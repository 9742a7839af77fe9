package systemtest

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestStatusBeforeThereIsACluster: who starts the first nodes sees how many are missing, and then every node with its version.
func TestStatusBeforeThereIsACluster(t *testing.T) {
	t.Parallel()
	c, err := localcluster.New(localcluster.Config{Binary: clitest.Binary(t), Dir: t.TempDir(), Nodes: 3})
	errtest.Must(t, err)
	defer func() { errtest.Must(t, c.Close()) }()
	errtest.Must(t, c.Nodes[0].Start())
	errtest.Must(t, c.Nodes[1].Start())
	_, version, _ := clitest.Run(t, "version")
	version = strings.TrimPrefix(strings.TrimSpace(version), "leasehold ")
	var out string
	status := func(args ...string) string {
		t.Helper()
		_, out, _ = clitest.Run(t, append([]string{"status", "--cluster", c.Nodes[0].GRPC + "," + c.Nodes[2].GRPC}, args...)...)
		return out
	}
	defer func() {
		if t.Failed() {
			t.Logf("status said at last\n%s", out)
		}
	}()
	versions := func(n int, version string, args ...string) { // a node that does not answer in time is listed without it
		t.Helper()
		clitest.Until(t, clitest.Deadline(t, time.Minute), "all nodes tell their version", func() bool { return strings.Count(status(args...), version) == n })
	}
	clitest.Until(t, clitest.Deadline(t, time.Minute), "two nodes are there", func() bool {
		return strings.Contains(status(), "no cluster yet: it begins when exactly 3 nodes are there (cluster.bootstrap_expect); now there are 2\n")
	})
	versions(2, " "+version+" ")
	if !strings.Contains(out, "\nnode1  ") || !strings.Contains(out, "\nnode2  ") || strings.Contains(out, "node3") {
		t.Errorf("status says\n%s", out)
	}
	var told statusReport
	if err := json.Unmarshal([]byte(status("--json")), &told); err != nil || told.Founding == nil || told.Founding.Expected != 3 || len(told.Founding.Nodes) != 2 || len(told.Nodes) != 0 {
		t.Errorf("%v: %s", err, out)
	}
	errtest.Must(t, c.Nodes[2].Start())
	errtest.Must(t, c.AwaitReady(clitest.Deadline(t, time.Minute)))
	if versions(3, " "+version+" "); strings.Contains(out, "no cluster yet") || !strings.Contains(out, " VERSION ") {
		t.Errorf("status says\n%s", out)
	}
	if versions(3, `"version":"`+version+`"`, "--json"); strings.Contains(out, "founding") {
		t.Errorf("status says\n%s", out)
	}
}
