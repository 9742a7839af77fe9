//go:build linux

package feedtest

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/programtest"
)

// site4 is a subnet with real DHCPv4 clients (dhclient) behind a real relay (dhcrelay -a), its servers, and their agents. In its /26 the
// relay has the first address, and the pool is from the 16th to the 47th.
type site4 struct {
	*testing.T
	cluster *Cluster
	name    string
	subnet  netip.Prefix
	dir     string
	router  *netlab.Host
	relay   *netlab.Process
	servers []*netlab.Host
	agents  []*Agent
	clients []*client4

	answers   bool // whether the servers answer leasequery themselves
	noRelayID bool // whether they lose the relay-id
}

// The circuit-id that dhcrelay adds is the name of its interface.
const port4 = "port7"

func newSite4(t *testing.T, c *Cluster, name, subnet string, servers int) *site4 {
	s := &site4{T: t, cluster: c, name: name, subnet: netip.MustParsePrefix(subnet), dir: filepath.Join(c.Lab.Dir(), name), router: c.Lab.Host(name + "r")}
	errtest.Must(t, os.Mkdir(s.dir, 0o750))
	s.router.Sysctl("net/ipv4/ip_forward", "1")
	s.router.Run("sh", "-ec", fmt.Sprintf("ip link add %[1]s type bridge; ip address add %[2]v/26 dev %[1]s; ip link set %[1]s up", port4, s.address(1)))
	for i := range servers {
		h := c.Lab.Host(fmt.Sprint(name, i))
		h.Run("ip", "route", "add", subnet, "via", s.router.Addr4.String())
		s.servers = append(s.servers, h)
	}
	s.startRelay()
	return s
}

func (s *site4) address(host int) netip.Addr {
	a := s.subnet.Addr().As4()
	a[3] += byte(host)
	return netip.AddrFrom4(a)
}

func (s *site4) file(name, text string) string {
	path := filepath.Join(s.dir, name)
	if err := programtest.Write(path, []byte(text)); err != nil {
		s.Fatal(err)
	}
	return path
}

// show has the end of what a program wrote logged if the test fails.
func (s *site4) show(what string, p *netlab.Process) *netlab.Process {
	s.Cleanup(func() {
		if s.Failed() {
			s.Logf("%s of %s wrote:\n%s", what, s.name, last(p.Output(), 1500))
		}
	})
	return p
}

func (s *site4) startRelay() {
	args := []string{"-4", "-d", "--no-pid", "-a", "-id", port4, "-iu", netlab.Interface}
	for _, h := range s.servers {
		args = append(args, h.Addr4.String())
	}
	s.relay = s.show("dhcrelay", s.router.Start("dhcrelay", args...))
}

func (s *site4) feed(h *netlab.Host, args ...string) {
	a := s.cluster.NewAgent(h, append(args, "--source", s.name, "--instance", h.Name)...)
	a.Start()
	s.agents = append(s.agents, a)
}

// kea starts Kea. Its agent follows the lease file, or else takes pushes; it also has the command socket.
func (s *site4) kea(push bool, asker *netlab.Host) {
	kea, h := leasetest.FindKea(s), s.servers[0]
	dir, err := os.MkdirTemp("", "kea") // short, for the socket
	if err != nil || os.Chmod(dir, 0o750) != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { _ = os.RemoveAll(dir) })
	hooks, way := fmt.Sprintf(`{"library": %q}`, kea.Hook("lease_cmds")), []string{"--leases", dir + "/leases.csv"}
	if push {
		hooks += fmt.Sprintf(`, {"library": %q, "parameters": {"high-availability": [{"this-server-name": "kea", "mode": "passive-backup", "peers": [
			{"name": "kea", "url": "http://127.0.0.1:8001/", "role": "primary"}, {"name": "agent", "url": "http://127.0.0.1:5478/", "role": "backup"}]}]}}`, kea.Hook("ha"))
		way = []string{"--push", "127.0.0.1:5478"}
	}
	cache := ""
	if s.answers = kea.Release >= 300; s.answers {
		hooks += fmt.Sprintf(`, {"library": %q, "parameters": {"requesters": ["%v"]}}`, kea.Hook("lease_query"), asker.Addr4)
		cache = `"cache-threshold": 0.0,`
	}
	config := s.file("kea.conf", fmt.Sprintf(`{"Dhcp4": {%s "interfaces-config": {"interfaces": ["eth0/%v"], "dhcp-socket-type": "udp",
			"service-sockets-max-retries": 1000, "service-sockets-retry-wait-time": 100},
		"control-socket": {"socket-type": "unix", "socket-name": "%s/socket"}, "lease-database": {"type": "memfile", "name": "%[3]s/leases.csv"},
		"store-extended-info": true, "valid-lifetime": 3600, "min-valid-lifetime": 4, "renew-timer": 3, "hooks-libraries": [%s],
		"subnet4": [{"id": 1, "subnet": "%v", "pools": [{"pool": "%v - %v"}]}]}}`, cache, h.Addr4, dir, hooks, s.subnet, s.address(16), s.address(47)))
	cmd := exec.Command(kea.Program("kea-dhcp4"), "-c", config)
	cmd.Env = append(os.Environ(), kea.Environment(dir)...)
	s.Cleanup(s.show("Kea", h.StartCmd(cmd)).Kill)
	s.feed(h, append([]string{"kea", "--control", "unix:" + dir + "/socket"}, way...)...)
}

// pair starts two dhcpd that share their clients.
func (s *site4) pair() {
	s.answers = true
	for i, role := range []string{"primary; mclt 3600; split 128", "secondary"} {
		h := s.servers[i]
		config := s.file(h.Name+".conf", fmt.Sprintf(`authoritative; allow leasequery; ping-check false; dhcp-cache-threshold 0;
default-lease-time 3600; min-lease-time 4; option dhcp-renewal-time 3;
failover peer "pair" { %s; address %v; port 647; peer address %v; peer port 647; max-response-delay 300; max-unacked-updates 1; load balance max seconds 60; }
subnet 192.0.2.0 netmask 255.255.255.0 { }
subnet %v netmask 255.255.255.192 { pool { failover peer "pair"; range %v %v; } }
`, role, h.Addr4, s.servers[1-i].Addr4, s.subnet.Addr(), s.address(16), s.address(47)))
		leases := s.file(h.Name+".leases", "")
		s.show(h.Name, h.Start("dhcpd", "-4", "-f", "-d", "--no-pid", "-cf", config, "-lf", leases, netlab.Interface))
		s.feed(h, "isc-dhcp", "--leases", leases, "--dhcpd-config", config)
	}
}

// dnsmasq starts dnsmasq with a script for its events, once the agent listens for them.
func (s *site4) dnsmasq() {
	h, leases, socket := s.servers[0], s.file("leases", ""), filepath.Join(s.dir, "s")
	script := s.file("event", fmt.Sprintf("#!/bin/sh\nexec %s feed dnsmasq event --ipv4 --socket %s -- \"$@\"\n", program, socket))
	config := s.file("dnsmasq.conf", fmt.Sprintf("port=0\nno-ping\ndhcp-authoritative\ndhcp-option=option:T1,3\ndhcp-range=%v,%v,255.255.255.192,1h\n"+
		"dhcp-leasefile=%s\ndhcp-script=%s\nscript-on-renewal\n", s.address(16), s.address(47), leases, script))
	s.noRelayID = true
	s.feed(h, "dnsmasq", "--ipv4", "--leases", leases, "--dnsmasq-config", config, "--socket", socket, "--state", filepath.Join(s.dir, "state"))
	Until(s, "the agent listens", func(context.Context) error { _, err := os.Stat(socket); return err })
	s.show("dnsmasq", h.Start("dnsmasq", "--no-daemon", "--conf-file="+config))
}

// client4 is a dhclient on a host of its own.
type client4 struct {
	site    *site4
	host    *netlab.Host
	process *netlab.Process
	args    []string
	mac     net.HardwareAddr
	id      string
	info    string // the value of option 82 that its server gets

	address netip.Addr
	holds   bool
}

func (s *site4) newClient() *client4 {
	n, a := len(s.clients), s.address(0).As4()
	s.clients = append(s.clients, &client4{site: s, host: s.cluster.Lab.Host(fmt.Sprint(s.name, "c", n)), mac: net.HardwareAddr{2, 0, 0x5e, a[0], a[3], byte(n)},
		id: fmt.Sprint(s.name, "-", n), info: "\x01\x05" + port4})
	return s.clients[n]
}

// relayed gets a lease with a remote-id and a relay-id, which dhcrelay cannot add: here the test is both the client and its relay.
func (s *site4) relayed() {
	c, giaddr := s.newClient(), s.address(2)
	c.host.Run("ip", "address", "add", giaddr.String()+"/32", "dev", netlab.Interface)
	for _, h := range s.servers {
		h.Run("ip", "route", "add", giaddr.String(), "via", c.host.Addr4.String())
	}
	conn, err := c.host.ListenPacket("udp4", ":67")
	if err != nil {
		s.Fatal(err)
	}
	defer conn.Close()
	c.info = "\x01\x03p12\x02\x04" + s.name + "\x0c\x04" + s.name
	with := []dhcpv4.Modifier{dhcpv4.WithGatewayIP(giaddr.AsSlice()), dhcpv4.WithOption(dhcpv4.OptClientIdentifier([]byte(c.id))),
		dhcpv4.WithGeneric(dhcpv4.OptionRelayAgentInformation, []byte(c.info))}
	Until(s, c.host.Name+" gets a lease", func(context.Context) error {
		m, err := dhcpv4.NewDiscovery(c.mac, with...)
		for packet := make([]byte, 1500); err == nil; m, err = dhcpv4.NewRequestFromOffer(m, with...) {
			for _, h := range s.servers {
				_, _ = conn.WriteTo(m.ToBytes(), &net.UDPAddr{IP: h.Addr4.AsSlice(), Port: 67}) // then no answer comes
			}
			n := 0
			if err = conn.SetReadDeadline(time.Now().Add(2 * time.Second)); err == nil {
				n, _, err = conn.ReadFrom(packet)
			}
			if err == nil {
				m, err = dhcpv4.FromBytes(packet[:n])
			}
			switch {
			case err != nil:
				return err
			case m.MessageType() == dhcpv4.MessageTypeAck:
				c.address, c.holds = netip.AddrFrom4([4]byte(m.YourIPAddr.To4())), true
				return nil
			case m.MessageType() != dhcpv4.MessageTypeOffer:
				return fmt.Errorf("got %v", m.MessageType())
			}
		}
		return err
	})
	if s.noRelayID {
		c.info = c.info[:len(c.info)-6]
	}
}

// client starts a client. config is added to its configuration, and status is what its script returns for a new lease: not 0 declines it.
func (s *site4) client(config string, status int) *client4 {
	n := len(s.clients)
	c := s.newClient()
	c.host.Run("sh", "-ec", fmt.Sprintf("ip link delete eth0; ip link add wan address %v type veth peer name c%d netns %s; ip link set wan up", c.mac, n, s.router.Namespace()))
	s.router.Run("ip", "link", "set", fmt.Sprint("c", n), "master", port4, "up")
	script := s.file(c.host.Name+".sh", fmt.Sprintf(`#!/bin/sh
case $reason in BOUND|RENEW)
	ip address replace $new_ip_address/26 dev wan; ip route replace default via %v
	echo $reason $new_ip_address >>%s/%s.log; exit %d
esac
`, s.address(1), s.dir, c.host.Name, status))
	c.args = []string{"-4", "-d", "-1", "--no-pid", "-sf", script, "-lf", s.file(c.host.Name+".leases", ""), "-cf",
		s.file(c.host.Name+".conf", fmt.Sprintf("timeout 600; initial-interval 1; backoff-cutoff 2; send dhcp-client-identifier %q; %s\n", c.id, config)), "wan"}
	c.process = s.show(c.host.Name, c.host.Start("dhclient", c.args...))
	return c
}

// events is what dhclient has told its script: the reason and the address, each time.
func (c *client4) events() []string {
	text, _ := os.ReadFile(filepath.Join(c.site.dir, c.host.Name+".log")) // there is none at first
	return strings.Fields(string(text))
}

// await waits until the client has had so many leases and renewals.
func (c *client4) await(n int) {
	c.site.Helper()
	Until(c.site, c.host.Name+" gets an answer", func(context.Context) error {
		events := c.events()
		if len(events) < 2*n {
			return fmt.Errorf("it has had %q", events)
		}
		c.address, c.holds = netip.MustParseAddr(events[1]), true
		return nil
	})
}

func (c *client4) stop() {
	c.process.Kill()
	c.holds = false
}

func (c *client4) release() {
	c.stop()
	c.host.Run("dhclient", append([]string{"-r"}, c.args...)...)
}
