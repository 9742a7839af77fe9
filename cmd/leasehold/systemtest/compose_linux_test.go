package systemtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/leasehold/leasehold/cluster/clustertest/hosted"
	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// service is what deploy/container/compose.yaml says of a node.
type service struct {
	Image       string            `yaml:"image"`
	Command     []string          `yaml:"command"`
	Restart     string            `yaml:"restart"`
	ReadOnly    bool              `yaml:"read_only"`
	CapDrop     []string          `yaml:"cap_drop"`
	SecurityOpt []string          `yaml:"security_opt"`
	Sysctls     map[string]string `yaml:"sysctls"`
	StopGrace   time.Duration     `yaml:"stop_grace_period"`
	Ports       []string          `yaml:"ports"`
	Volumes     []string          `yaml:"volumes"`
	Healthcheck struct {
		Test        []string      `yaml:"test"`
		Interval    time.Duration `yaml:"interval"`
		Timeout     time.Duration `yaml:"timeout"`
		StartPeriod time.Duration `yaml:"start_period"`
	} `yaml:"healthcheck"`
}

// TestCompose runs the services of deploy/container/compose.yaml, each on a host of a lab that has IPv4 alone, as Docker's networks do.
func TestCompose(t *testing.T) {
	slowtest.SkipUnlessLong(t, "to build an image takes long")
	t.Parallel()
	dir, folder := t.TempDir(), filepath.Join(clitest.Repository(t), "deploy/container")
	text, err := os.ReadFile(filepath.Join(folder, "compose.yaml"))
	errtest.Must(t, err)
	var compose struct {
		Name     string              `yaml:"name"`
		Node     service             `yaml:"x-node"`
		Services map[string]service  `yaml:"services"`
		Volumes  map[string]struct{} `yaml:"volumes"`
	}
	errtest.Must(t, yaml.Load(text, &compose, yaml.WithKnownFields()))
	lab := netlab.New(t)
	c := container{image: buildImage(t), configuration: folder, hosts: filepath.Join(dir, "hosts")}
	var nodes []*hosted.Node
	names := "127.0.0.1 localhost\n"
	for name := range compose.Services {
		h := lab.Host(name)
		names += fmt.Sprintf("%s %s\n", h.Addr4, name)
		nodes = append(nodes, &hosted.Node{Name: name, Host: h, GRPC: h.Addr4.String() + ":5470", HTTP: "127.0.0.1:5473"})
	}
	errtest.Must(t, os.WriteFile(c.hosts, []byte(names), 0o644))
	for _, n := range nodes {
		s := compose.Services[n.Name]
		n.Host.Sysctl("net/ipv6/conf/all/disable_ipv6", "1")
		for key, value := range s.Sysctls {
			n.Host.Sysctl(strings.ReplaceAll(key, ".", "/"), value)
		}
		c.args, c.data = s.Command, filepath.Join(dir, n.Name)
		// A new volume belongs to whom the folder in the image does.
		out, err := exec.Command("cp", "-a", filepath.Join(c.image.root, "var/lib/leasehold"), c.data).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		n.Process = c.start(t, n.Host)
	}
	hosted.AwaitReady(clitest.Deadline(t, time.Minute), t, nodes)
	if len(nodes) != 3 {
		t.Errorf("%d nodes", len(nodes))
	}
	requireConfined(t, nodes[0].Process, "65532")
}
