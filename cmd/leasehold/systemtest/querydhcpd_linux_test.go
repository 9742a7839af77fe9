package systemtest

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

const dhcpdLease = `server-duid "\000\003\000\001\002\000\000\000\000\376";
ia-na "\001\000\000\000\000\003\000\001\002\000\000\000\000\001" {
  cltt epoch %[1]d;
  iaaddr 2001:db8:1000::1001 { binding state active; preferred-life 3600; max-life 7200; ends epoch %[2]d; }
}
`

// startDHCPD runs an ISC dhcpd that has a pool, and in it perhaps a lease, until the test ends.
func startDHCPD(t *testing.T, h *netlab.Host, pool, leases string) {
	t.Helper()
	dir := t.TempDir()
	config, file := filepath.Join(dir, "dhcpd6.conf"), filepath.Join(dir, "dhcpd6.leases")
	own := netip.PrefixFrom(h.Addr, 64).Masked()
	text := fmt.Sprintf("allow leasequery;\nshared-network here { subnet6 %v {} subnet6 %s::/64 { range6 %[2]s::1 %[2]s::ffff; } }\n", own, pool)
	errtest.Must(t, os.WriteFile(config, []byte(text), 0o600))
	errtest.Must(t, os.WriteFile(file, []byte(leases), 0o600))
	p := h.Start("dhcpd", "-6", "-f", "-d", "--no-pid", "-cf", config, "-lf", file, netlab.Interface)
	clitest.Until(t, clitest.Deadline(t, time.Minute), "dhcpd runs", func() bool {
		if !p.Running() {
			t.Fatalf("dhcpd: %v\n%s", p.Err(), p.Output())
		}
		return strings.Contains(p.Output(), "Server starting service")
	})
}

// TestQueryDHCPD asks ISC dhcpd, which answers at UDP port 546 only, as it comes with Debian.
func TestQueryDHCPD(t *testing.T) {
	if _, err := exec.LookPath("dhcpd"); err != nil {
		t.Skip("needs ISC dhcpd (Debian package isc-dhcp-server)")
	}
	t.Parallel()
	program, lab := clitest.Binary(t), netlab.New(t)
	relay, server, other := lab.Host("relay"), lab.Host("server"), lab.Host("other")
	now := time.Now().Unix()
	startDHCPD(t, server, "2001:db8:1000", fmt.Sprintf(dhcpdLease, now-3600, now+7000))
	startDHCPD(t, other, "2001:db8:2000", "")
	// A DHCP client of the machine has the port, at its link-local address.
	var local string
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the interface has its address", func() bool {
		f := strings.Fields(relay.Run("ip", "-6", "-o", "address", "show", "dev", netlab.Interface, "scope", "link", "-tentative"))
		if len(f) > 3 {
			local, _, _ = strings.Cut(f[3], "/")
		}
		return local != ""
	})
	client, err := relay.ListenPacket("udp6", fmt.Sprintf("[%s%%%s]:546", local, netlab.Interface))
	errtest.Must(t, err)
	defer client.Close()
	for name, servers := range map[string]string{
		"it":                      server.AddrPort(547),
		"one that refuses, first": other.AddrPort(547) + "," + server.AddrPort(547),
		"all, by multicast":       "[ff05::1:3]:547",
	} {
		out, err := relay.TryRun(program, "query", "address", "2001:db8:1000::1001", "--udp", "--server", servers)
		if err != nil || !strings.Contains(out, "client 00:03:00:01:02:00:00:00:00:01  last heard of 1h") || strings.Contains(out, "silent") {
			t.Errorf("ask %s: %v\n%s", name, err, out)
		}
	}
}
