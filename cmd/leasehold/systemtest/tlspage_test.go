package systemtest

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// settings are the keys of a piece of configuration, each as --set takes it.
func settings(t *testing.T, text string) []string {
	t.Helper()
	var keys map[string]any
	errtest.Must(t, yaml.Load([]byte(text), &keys))
	var out []string
	for key, value := range keys {
		b, err := json.Marshal(value) // JSON is YAML
		errtest.Must(t, err)
		out = append(out, key+"="+string(b))
	}
	return out
}

// TestTLSPageWorks follows docs/tls.md to the letter, with a node on loopback in the place of its node: certificates are made, the node
// started with the configuration that is shown, a relay asks by TLS, and a new certificate is taken.
func TestTLSPageWorks(t *testing.T) {
	dir := t.TempDir()
	binary := clitest.Binary(t)
	var node *localcluster.Node
	run := func(script string) {
		t.Helper()
		replaced := []string{"2001:db8::1 ", "::1 "}
		if node != nil {
			replaced = append([]string{"[2001:db8::1]:547", node.LeasequeryTCP, "systemctl reload leasehold", fmt.Sprintf("kill -HUP %d", node.PID)}, replaced...)
		}
		cmd := exec.CommandContext(clitest.Deadline(t, time.Minute), "bash", "-euc", strings.NewReplacer(replaced...).Replace(script))
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "PATH="+filepath.Dir(binary)+":"+os.Getenv("PATH"))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s\n%v\n%s", script, err, out)
		}
	}
	scripts, configuration := clitest.CodeBlocks(t, "tls.md", "sh"), clitest.CodeBlocks(t, "tls.md", "yaml")
	if len(scripts) != 3 || len(configuration) != 1 {
		t.Fatalf("docs/tls.md has %d scripts and %d pieces of configuration, want 3 and 1", len(scripts), len(configuration))
	}
	run(scripts[0])
	c := startConfigured(t, localcluster.Config{Binary: binary, Dir: dir, Nodes: 1, Set: settings(t, configuration[0])})
	feedDev(t, c.GRPC()...)
	node = c.Nodes[0]
	run(scripts[1])
	run(scripts[2])
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the node says that it read its files again", func() bool {
		log, err := node.Log()
		errtest.Must(t, err)
		return strings.Contains(log, "SIGHUP: reloaded TLS files")
	})
	run(scripts[1])
	if serial := certificateSerial(t, filepath.Join(dir, "tls/node1.pem")); serial == certificateSerial(t, filepath.Join(dir, "tls/old/node1.pem")) {
		t.Errorf("the new certificate has the serial number of the old one: %s", serial)
	}
}

// certificateSerial is the serial number of the certificate in a PEM file.
func certificateSerial(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	errtest.Must(t, err)
	block, _ := pem.Decode(b)
	if block == nil {
		t.Fatalf("%s: no PEM", file)
	}
	c, err := x509.ParseCertificate(block.Bytes)
	errtest.Must(t, err)
	return c.SerialNumber.String()
}
