package clusterfiles_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/setup/clusterfiles"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestNamesThatDNSDoesNotHave: they come first, where people look. Addresses are not looked up.
func TestNamesThatDNSDoesNotHave(t *testing.T) {
	relays, err := clusterfiles.ParseRelays("::/0")
	errtest.Must(t, err)
	requested := clusterfiles.Cluster{Nodes: []clusterfiles.Node{{Name: "node1", Address: "2001:db8::1"}, {Name: "node2", Address: "n2.example.net"}, {Name: "node4", Address: "node4"}}}
	requested.Relays = append(requested.Relays, relays)
	w, err := clusterfiles.Write(filepath.Join(t.TempDir(), "cluster"), &requested)
	errtest.Must(t, err)
	said := strings.Split(w.Next(func(name string) bool { return name == "n2.example.net" }), "\n")
	if !strings.HasPrefix(said[0], "node4: no address was given") || said[1] != "WARNING: this computer does not find node4 by DNS. All machines of the cluster must find it." {
		t.Errorf("%s", strings.Join(said, "\n"))
	}
}
