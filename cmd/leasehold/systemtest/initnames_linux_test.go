package systemtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestInitByNames: nodes that `leasehold init` knows by DNS names, and reaches by IPv4, become a cluster.
func TestInitByNames(t *testing.T) {
	t.Parallel()
	binary, lab, dir := clitest.Binary(t), netlab.New(t), t.TempDir()
	names := []string{"node1.example.net", "node2.example.net", "node3.example.net"}
	cmd := exec.Command(binary, append([]string{"init", "--relays", "192.0.2.0/24", "--out", dir}, names...)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	hosts := "127.0.0.1 localhost\n"
	for i, name := range names {
		hosts += fmt.Sprintf("192.0.2.%d %s\n", i+1, name)
	}
	var nodes []*netlab.Machine
	for i, name := range names {
		files := filepath.Join(dir, name)
		errtest.Must(t, os.MkdirAll(filepath.Join(files, "usr/bin"), 0o755))
		copyProgram(t, binary, filepath.Join(files, "usr/bin/leasehold"))
		errtest.Must(t, os.WriteFile(filepath.Join(files, "etc/hosts"), []byte(hosts), 0o644))
		errtest.Must(t, os.CopyFS(filepath.Join(files, "root"), os.DirFS(filepath.Join(dir, "operator"))))
		nodes = append(nodes, lab.Machines(files, fmt.Sprintf("node%d", i+1))...)
	}
	run := func(m *netlab.Machine, script string) string {
		t.Helper()
		out, err := m.Try(script)
		if err != nil {
			log, _ := m.Try("journalctl --no-pager --lines 40 --unit leasehold")
			t.Fatalf("%s: %s\n%v: %s\n%s", m.Name, script, err, out, log)
		}
		return out
	}
	for _, m := range nodes {
		run(m, "systemd-run --quiet --unit leasehold leasehold server --config /etc/leasehold/leasehold.yaml")
	}
	for _, m := range nodes {
		run(m, "for i in {1..600}; do leasehold ready 2>/dev/null && exit; sleep 0.1; done; leasehold ready")
	}
	if out := run(nodes[0], "leasehold status"); strings.Count(out, "required") != 3 {
		t.Errorf("the operator is not shown three nodes with TLS: %s", out)
	}
}
