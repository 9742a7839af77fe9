package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

const dualStack = "n1=192.0.2.1 n2=192.0.2.2 n3=192.0.2.3 --kea kea=192.0.2.3 --isc-dhcp isc=192.0.2.9 --relays 198.51.100.0/24"

func requireIPv4Source(t *testing.T, path string, text []byte, source string) {
	t.Helper()
	c, _, err := config.ParseFeeder(path, text, nil)
	if err != nil || len(c.Sources) != 2 || c.Sources[1].Name != source+"-ipv4" {
		t.Fatalf("%v, want two sources in:\n%s", err, text)
	}
	requireRole(t, c.TLS, mtls.Feeder, source)
	requireRole(t, c.TLS, mtls.Feeder, source+"-ipv4")
}

func TestInitSetsUpIPv4(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	if said := initCluster(t, dir, dualStack+" --ipv4"); !strings.Contains(said, "n3 does not answer over IPv4") || !strings.Contains(said, "547 and 67") {
		t.Errorf("init says:\n%s", said)
	}
	initCluster(t, dir, "n4=192.0.2.4 n5=192.0.2.5")
	files := filesBelow(t, dir)
	for node, want := range map[string]bool{"n1": true, "n3": false, "n4": true} {
		if got := strings.Contains(files[node+"/etc/leasehold/leasehold.yaml"], `listen_ipv4: "0.0.0.0:67"`); got != want {
			t.Errorf("%s listens on port 67: %v, want %v", node, got, want)
		}
	}
	for _, server := range []string{"kea", "isc"} {
		file := server + "/etc/leasehold/feed.yaml"
		requireIPv4Source(t, filepath.Join(dir, file), []byte(files[file]), server)
	}
}

func TestInitAddsIPv4ToACluster(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	initCluster(t, dir, dualStack)
	path := filepath.Join(dir, "isc/etc/leasehold/feed.yaml")
	had, err := os.ReadFile(path)
	errtest.Must(t, err)
	said := initCluster(t, dir, "--ipv4")
	_, lines, _ := strings.Cut(said, "On isc, add this to the sources in /etc/leasehold/feed.yaml, and restart leasehold-feed:\n")
	if !strings.Contains(said, "On n1, n2, /etc/leasehold/leasehold.yaml needs") || !strings.Contains(said, "Copy only certificates and keys to kea, isc") {
		t.Errorf("init says:\n%s", said)
	}
	requireIPv4Source(t, path, append(had, lines...), "isc")
}
