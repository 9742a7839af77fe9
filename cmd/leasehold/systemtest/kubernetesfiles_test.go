package systemtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestKubernetesConfigurations: the node and the agent of deploy/kubernetes take their files. The one warning is that the agent's metrics
// are open, for Prometheus.
func TestKubernetesConfigurations(t *testing.T) {
	t.Parallel()
	node := kubernetesNode(t)
	if status, _, said := clitest.Run(t, append([]string{"config", "check", node.config}, node.sets...)...); status != 0 || said != "" {
		t.Errorf("the node: status %d, %s", status, said)
	}
	dir := filepath.Dir(node.config)
	requireRun(t, "tls", "feeder", "kea", "--dir", dir)
	text, err := os.ReadFile(filepath.Join(clitest.Repository(t), "deploy/kubernetes/components/kea-agent/feed.yaml"))
	errtest.Must(t, err)
	if _, warnings, err := config.ParseFeeder(filepath.Join(dir, "feed.yaml"), text, nil); err != nil || len(warnings) != 0 {
		t.Errorf("the agent: %v, warnings %v", err, warnings)
	}
}

// TestKubernetesComponentsBuild turns on each component as docs/containers.md says. It needs no cluster.
func TestKubernetesComponentsBuild(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	if _, err := exec.LookPath("kubectl"); err != nil {
		t.Skip("needs kubectl")
	}
	dir := t.TempDir()
	errtest.Must(t, os.CopyFS(dir, os.DirFS(filepath.Join(clitest.Repository(t), "deploy/kubernetes"))))
	errtest.Must(t, os.MkdirAll(filepath.Join(dir, "cluster-tls"), 0o700))
	file := filepath.Join(dir, "kustomization.yaml")
	shipped, err := os.ReadFile(file)
	errtest.Must(t, err)
	for _, secret := range regexp.MustCompile(`cluster-tls/[\w.-]+`).FindAllString(string(shipped), -1) {
		errtest.Must(t, os.WriteFile(filepath.Join(dir, secret), nil, 0o600))
	}
	for component, adds := range map[string]string{
		"dhcpv4": "--set=leasequery.listen_ipv4", "kea-agent": "--config=/etc/leasehold/feed.yaml", "backup": "kind: CronJob",
		"monitoring": "alert: LeaseholdNoQuorum", "archive": "- archive", "ui": "--token-file",
	} {
		errtest.Must(t, os.WriteFile(file, regexp.MustCompile(`# (- .*`+component+`)`).ReplaceAll(shipped, []byte("$1")), 0o600))
		out, err := exec.Command("kubectl", "kustomize", dir).CombinedOutput()
		if err != nil || strings.Contains(string(out), "image: leasehold") {
			t.Fatalf("%s does not build with the image of kustomization.yaml: %v\n%s", component, err, out)
		}
		for _, want := range []string{adds, "path: /readyz/voter", "maxUnavailable: 1"} {
			if !strings.Contains(string(out), want) {
				t.Errorf("with %s there is no %q", component, want)
			}
		}
		if n := strings.Count(string(out), "publishNotReadyAddresses: true"); n != 3 {
			t.Errorf("with %s, %d services lead to nodes that are not ready; want those for nodes, for agents, and the second one for relays", component, n)
		}
	}
}
