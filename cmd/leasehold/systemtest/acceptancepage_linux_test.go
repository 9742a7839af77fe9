package systemtest

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
)

// assign gives the addresses to a host, and lets it reach all others on the lab's wire.
func (d dualStack) assign(h *netlab.Host) {
	h.Run("sh", "-ec", fmt.Sprintf(`ip address add %[1]s dev %[3]s nodad; ip address add %[2]s dev %[3]s
ip -6 route replace default dev %[3]s; ip -4 route replace default dev %[3]s`, d.v6, d.v4, netlab.Interface))
}

// startKeas starts a Kea and its agent for each family on the machine, and returns the Keas.
func (p *keaPage) startKeas(at dualStack, cluster string) (keas []*netlab.Process) {
	start := func(command ...string) *netlab.Process {
		return p.host.Start("nsenter", append([]string{"--target", fmt.Sprint(p.inside.PID()), "--mount"}, command...)...)
	}
	for _, k := range []struct{ version, source, address, subnet string }{
		{"6", "kea", at.v6, `"2001:db8:1::/64", "pd-pools": [{"prefix": "2001:db8:a000::", "prefix-len": 36, "delegated-len": 56}]`},
		{"4", "kea-ipv4", at.v4, `"198.51.100.0/24", "pools": [{"pool": "198.51.100.128/25"}]`},
	} {
		conf, leases := "/etc/kea/kea-dhcp"+k.version+".conf", "/var/lib/kea/kea-leases"+k.version+".csv"
		p.put(conf, fmt.Sprintf(`{"Dhcp%[1]s": {"interfaces-config": {"interfaces": ["eth0/%[2]s"]}, "store-extended-info": true,
"lease-database": {"type": "memfile", "name": %[3]q}, "subnet%[1]s": [{"id": 1, "subnet": %[4]s}]}}`, k.version, k.address, leases, k.subnet))
		keas = append(keas, start("kea-dhcp"+k.version, "-c", conf))
		p.await("cat "+leases, "address,")
		start(clitest.Binary(p.t), "feed", "kea", "--leases", leases, "--kea-config", conf, "--source", k.source, "--cluster", cluster)
	}
	return keas
}

// TestAcceptancePage follows docs/acceptance.md word for word, with a real Kea and a scripted router. In the place of a ping, the router
// compares the routes that it has learned.
func TestAcceptancePage(t *testing.T) {
	needs(t, "kea-dhcp4", "kea-dhcp4-server")
	needs(t, "sysctl", "procps")
	t.Parallel()
	commands, outputs := clitest.CodeBlocks(t, "acceptance.md", "sh"), clitest.CodeBlocks(t, "acceptance.md", "text")
	if len(commands) != 6 || len(outputs) != 2 {
		t.Fatalf("docs/acceptance.md has %d blocks of commands, and %d of output", len(commands), len(outputs))
	}
	allow, look, redirect, allowServer, endRedirect, report := commands[0], commands[1], commands[2], commands[3], commands[4], commands[5]
	device, leasehold, server := dualStack{"2001:db8:ffff::9", "198.51.100.1"}, dualStack{"2001:db8::547", "192.0.2.67"}, dualStack{"2001:db8::10", "192.0.2.10"}
	other := dualStack{"2001:db8::548", "192.0.2.68"}
	c := startNSCluster(t, 3, "leasequery.listen_ipv4=0.0.0.0:67", "leasequery.server_id_ipv4="+server.v4)
	ctx, kea, bng, stranger := clitest.Deadline(t, 2*time.Minute), c.Lab.Host("kea"), c.Lab.Host("bng"), c.Nodes[2].Host
	for h, addresses := range map[*netlab.Host]dualStack{kea: server, bng: device} {
		h.Run("ip", "address", "flush", "dev", netlab.Interface, "scope", "global") // the lab's own addresses may ask anyway
		addresses.assign(h)
	}
	for i, addresses := range []dualStack{leasehold, other, {"2001:db8::549", "192.0.2.69"}} {
		addresses.assign(c.Nodes[i].Host)
	}
	p, router, cluster := newKeaPage(t, ctx, kea), newScriptedRouter(t, ctx, bng, device), c.Nodes[1].GRPC+","+c.Nodes[2].GRPC
	keas, operator := p.startKeas(server, cluster), "cd /run; export LEASEHOLD_CLUSTER="+cluster+"\n"
	shows := func(output string) {
		t.Helper()
		for line := range strings.Lines(output) {
			p.await(operator+look, strings.TrimSpace(line))
		}
	}

	p.run(operator + allow)
	customers := []routerCustomer{router.connect(server, 1), router.connect(server, 2), router.connect(server, 3)}
	shows(outputs[0])
	router.restart(leasehold, customers)
	shows(outputs[1])
	router.renewAndRelease(leasehold, customers[2])
	shows("2 IPv6, 2 IPv4")
	p.await(operator+report+"cat bng-9.json", device.v6)

	p.put("/etc/leasehold/redirect.nft", clitest.ReadExample(t, "nftables/redirect.nft"))
	p.run(operator + redirect + allowServer)
	customers[2] = router.connect(server, 4)
	shows(outputs[0])
	router.restart(server, customers)
	shows(outputs[1])
	isRefused := func(h *netlab.Host) {
		t.Helper()
		for _, to := range []string{net.JoinHostPort(server.v6, "547"), net.JoinHostPort(server.v4, "67")} {
			if conn, err := h.Dial(ctx, net.Dialer{}, "tcp", to); err == nil {
				conn.Close()
				t.Errorf("%s is redirected at %s", h.Name, to)
			}
		}
	}
	isRefused(stranger)
	for _, k := range keas {
		k.Stop(time.Minute)
	}
	router.restart(server, customers)
	p.run(endRedirect)
	isRefused(bng)

	c.Nodes[0].Stop(time.Minute)
	router.restart(other, customers)
	shows("It reaches a node        node2")
}
