package systemtest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestPort67AndDHCPD: `leasehold query` gets the answers that ISC dhcpd sends to port 67, and a node does not start beside dhcpd.
func TestPort67AndDHCPD(t *testing.T) {
	slowtest.Skip(t)
	needs(t, "dhcpd", "isc-dhcp-server")
	t.Parallel()
	program, lab, dir := clitest.Binary(t), netlab.New(t), t.TempDir()
	relay, server := lab.Host("relay"), lab.Host("server")
	file := func(name, text string) string {
		errtest.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	p := server.Start("dhcpd", "-4", "-f", "-d", "--no-pid",
		"-cf", file("dhcpd.conf", "allow leasequery;\nsubnet 192.0.2.0 netmask 255.255.255.0 { range 192.0.2.200 192.0.2.209; }\n"),
		"-lf", file("dhcpd.leases", fmt.Sprintf("lease 192.0.2.200 { starts epoch %[1]d; ends epoch %[2]d; cltt epoch %[1]d; binding state active;\n"+
			"hardware ethernet 02:00:5e:00:53:01; option agent.remote-id \"line-1\"; }\n", time.Now().Unix(), time.Now().Unix()+7200)), netlab.Interface)
	clitest.Until(t, clitest.Deadline(t, time.Minute), "dhcpd runs", func() bool {
		if !p.Running() {
			t.Fatalf("dhcpd: %v\n%s", p.Err(), p.Output())
		}
		return strings.Contains(p.Output(), "Server starting service")
	})
	for query, want := range map[string]string{"192.0.2.200": `"line-1"`, "mac 02:00:5e:00:53:01": "address 192.0.2.200  active", "192.0.2.201": "DHCPLEASEUNASSIGNED"} {
		if out, err := relay.TryRun(program, append([]string{"query", "--server", server.Addr4.String()}, strings.Fields(query)...)...); !strings.Contains(fmt.Sprint(out, err), want) {
			t.Errorf("query %s: %v, want %s in:\n%s", query, err, want, out)
		}
	}
	node := file("node.yaml", fmt.Sprintf("name: a\ndata_dir: %s/data\nleasequery: {listen_ipv4: '%v:67'}\n", dir, server.Addr4))
	if out, err := server.TryRun(program, "server", "--config", node); err == nil || !strings.Contains(fmt.Sprint(out, err), "another machine or network namespace") {
		t.Errorf("a node beside dhcpd: %v\n%s", err, out)
	}
}
