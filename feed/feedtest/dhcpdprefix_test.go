//go:build linux

package feedtest

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv6"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestDHCPDPrefixAlone: a client that has a prefix and no address is on the link whose prefix6 has the prefix, though dhcpd, without the recipe,
// keeps nothing of its relay.
func TestDHCPDPrefixAlone(t *testing.T) {
	if testing.Short() {
		t.Skip("whole processes are left out of short runs")
	}
	if _, err := exec.LookPath("dhcpd"); err != nil {
		t.Skip("needs ISC dhcpd (Debian package isc-dhcp-server)")
	}
	t.Parallel()
	lab := netlab.New(t)
	c, host := StartCluster(t, lab, program, 1), lab.Host("dhcpd")
	config, leases := filepath.Join(lab.Dir(), "dhcpd6.conf"), filepath.Join(lab.Dir(), "dhcpd6.leases")
	lay(t, config, fmt.Sprintf(`subnet6 %v { }
subnet6 2001:db8:1000::/64 { prefix6 2001:db8:a100:: 2001:db8:a10f:ff00:: /56; }
shared-network access { subnet6 2001:db8:1001::/64 { } subnet6 2001:db8:1002::/64 { prefix6 2001:db8:a200:: 2001:db8:a20f:ff00:: /56; } }
`, netip.PrefixFrom(host.Addr, 64).Masked()))
	lay(t, leases, "")
	host.Start("dhcpd", "-6", "-f", "-d", "--no-pid", "-cf", config, "-lf", leases, netlab.Interface)
	agent := &Agent{Host: host, tb: t, binary: program, args: []string{"feed", "isc-dhcp", "--leases", leases, "--dhcpd-config", config, "--source", "isc-a", "--cluster", c.GRPC()}}
	agent.Start()
	relay, err := lab.Host("relay").ListenPacket("udp6", "[::]:547")
	errtest.Must(t, err)
	defer relay.Close()
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	for i, link := range []string{"2001:db8:1000::", "2001:db8:1001::"} {
		client := &leasetest.Client{Conn: relay, Server: net.UDPAddrFromAddrPort(netip.AddrPortFrom(host.Addr, 547)), Alone: true, IAID: [4]byte{0, 0, 0, 1},
			DUID:   &dhcpv6.DUIDEN{EnterpriseNumber: 32473, EnterpriseIdentifier: []byte{byte(i)}},
			Relays: []leasetest.Relay{{Link: netip.MustParseAddr(link).Next(), Peer: netip.MustParseAddr("fe80::1")}}}
		reply, err := client.Lease(ctx)
		errtest.Must(t, err)
		prefix := reply.Options.OneIAPD().Options.Prefixes()[0].Prefix.String()
		Until(t, prefix+" is on the link of its subnet", func(ctx context.Context) error {
			out, err := c.command(ctx, c.Nodes[0], "query", "link-address", link+"1", "--json", "--server", c.Nodes[0].Leasequery)
			if err == nil && !strings.Contains(string(out), prefix) {
				err = fmt.Errorf("on the link are %s", out)
			}
			return err
		})
	}
}
