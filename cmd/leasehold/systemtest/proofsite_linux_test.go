package systemtest

import (
	"fmt"
	"math/bits"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clitest"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/errtest"
	"github.com/leasehold/leasehold/protocol/udp"
)

// proofLab is a cluster of three nodes with real DHCP servers and their agents. The test is the relay of all clients, and asks the nodes.
type proofLab struct {
	*nsCluster
	t     testing.TB
	relay *netlab.Host
	book  *leaseBook
	asker *proofAsker
	sites []*proofSite
}

// proofSite is a source: one DHCP server or a pair, and the subnet of their clients.
type proofSite struct {
	name     string
	servers  []*proofServer
	relay    dhcpRelay
	lifetime time.Duration
	prefixes int          // how many a DHCPv6 server delegates
	pool     []netip.Addr // empty for DHCPv6
	free     netip.Addr   // in the pool of a second subnet, which has no clients; invalid for DHCPv6
}

// proofServer is a DHCP server and its agent.
type proofServer struct {
	host          *netlab.Host
	dir, leases   string
	command, env  []string
	started       string // what the server logs when it serves
	feed          []string
	server, agent *netlab.Process
	frozen        bool
	earlier       string // the end of what earlier agents logged
}

func newProofLab(t testing.TB) *proofLab {
	c := startNSCluster(t, 3, "leasequery.listen_ipv4=0.0.0.0:67", "udp.rate=100000", "udp.burst=100000",
		`requestors=[{name: lab, prefixes: ["2001:db8:547::/64", "192.0.2.0/24"]}]`)
	l := &proofLab{nsCluster: c, t: t, relay: c.Lab.Host("relay"), book: newLeaseBook(t)}
	l.asker = newProofAsker(t, l.relay, l.book)
	return l
}

func (l *proofLab) clusterFlag() string {
	return "--cluster=" + l.Nodes[0].GRPC + "," + l.Nodes[1].GRPC + "," + l.Nodes[2].GRPC
}

// site starts servers and their agents. The kind is also the source's name: kea, keapair, kea6, dhcpd or dnsmasq.
func (l *proofLab) site(kind string, addresses int, lifetime time.Duration) *proofSite {
	s := &proofSite{name: kind, lifetime: lifetime, servers: []*proofServer{l.newServer(kind + "a")}}
	if kind == "keapair" {
		s.servers = append(s.servers, l.newServer(kind+"b"))
	}
	l.sites = append(l.sites, s)
	if kind == "kea6" {
		s.relay, s.prefixes = newRelay6(l.t, l.relay), addresses
	} else {
		second := byte(64 + len(l.sites))
		giaddr := netip.AddrFrom4([4]byte{100, second, 0, 1})
		s.free = netip.AddrFrom4([4]byte{100, second, 128, 10})
		for a := giaddr.Next(); len(s.pool) < addresses; a = a.Next() {
			s.pool = append(s.pool, a)
		}
		l.relay.Run("ip", "address", "add", giaddr.String()+"/32", "dev", netlab.Interface)
		for _, v := range s.servers {
			v.host.Run("ip", "route", "add", giaddr.String(), "via", l.relay.Addr4.String())
		}
		s.relay = newRelay4(l.t, l.relay, giaddr)
	}
	for _, v := range s.servers {
		switch kind {
		case "dhcpd":
			v.configureDHCPD(l.t, s)
		case "dnsmasq":
			v.configureDnsmasq(l.t, s)
		default:
			v.configureKea(l.t, s)
		}
		v.feed = append(v.feed, "--leases", v.leases, "--source", kind, "--instance", v.host.Name, l.clusterFlag())
		v.start(l.t)
		v.startAgent(l.t)
	}
	return s
}

func (l *proofLab) newServer(name string) *proofServer {
	dir, err := os.MkdirTemp("", "dhcp") // short, for Kea's socket
	errtest.Must(l.t, err)
	errtest.Must(l.t, os.Chmod(dir, 0o750))
	v := &proofServer{host: l.Lab.Host(name), dir: dir, leases: filepath.Join(dir, "leases")}
	l.t.Cleanup(func() {
		if v.agent != nil {
			v.agent.Kill()
			v.server.KillGroup()
			if l.t.Failed() {
				l.t.Logf("%s wrote:\n%s\nits agents wrote:\n%s", name, endOf(v.server.Output(), 1500), endOf(v.earlier+v.agent.Output(), 5000))
			}
		}
		errtest.Must(l.t, os.RemoveAll(dir))
	})
	return v
}

func endOf(text string, octets int) string { return text[max(0, len(text)-octets):] }

// subnets returns the first addresses of the clients' subnet and of the free one. Both have 17 bits.
func (s *proofSite) subnets() (used, free netip.Addr) {
	return netip.PrefixFrom(s.pool[0], 17).Masked().Addr(), netip.PrefixFrom(s.free, 17).Masked().Addr()
}

func (v *proofServer) writeConfig(t testing.TB, format string, args ...any) string {
	path := filepath.Join(v.dir, "conf")
	errtest.Must(t, os.WriteFile(path, fmt.Appendf(nil, format, args...), 0o600))
	return path
}

func (v *proofServer) configureKea(t testing.TB, s *proofSite) {
	kea, family := leasetest.FindKea(t), 6
	own := fmt.Sprintf(`"interfaces-config": {"interfaces": ["eth0/%v"], "service-sockets-max-retries": 1000, "service-sockets-retry-wait-time": 100},
		"server-id": {"type": "LL", "persist": false}, "preferred-lifetime": %.0f,
		"subnet6": [{"id": 1, "subnet": "%v/64", "pd-pools": [{"prefix": "2001:db8:4000::", "prefix-len": %d, "delegated-len": 56}]}]`,
		v.host.Addr, s.lifetime.Seconds(), relay6Link, 56-bits.Len(uint(s.prefixes-1)))
	if s.free.IsValid() {
		used, free := s.subnets()
		family, own = 4, fmt.Sprintf(`"interfaces-config": {"interfaces": ["eth0/%v"], "dhcp-socket-type": "udp",
			"service-sockets-max-retries": 1000, "service-sockets-retry-wait-time": 100}, "authoritative": true,
			"subnet4": [{"id": 1, "subnet": "%v/17", "pools": [{"pool": "%v - %v"}]}, {"id": 2, "subnet": "%v/17", "pools": [{"pool": "%v/32"}]}]`,
			v.host.Addr4, used, s.pool[0], s.pool[len(s.pool)-1], free, s.free)
	}
	hooks := fmt.Sprintf(`{"library": %q}`, kea.Hook("lease_cmds"))
	if len(s.servers) == 2 {
		own += `, "multi-threading": {"enable-multi-threading": true, "thread-pool-size": 2}`
		hooks += fmt.Sprintf(`, {"library": %q, "parameters": {"high-availability": [{"this-server-name": %q, "mode": "hot-standby",
			"heartbeat-delay": 1000, "max-response-delay": 2500, "max-unacked-clients": 0, "sync-timeout": 3000,
			"multi-threading": {"enable-multi-threading": true, "http-dedicated-listener": true, "http-listener-threads": 2, "http-client-threads": 2},
			"peers": [{"name": %q, "url": "http://%v:8001/", "role": "primary"}, {"name": %q, "url": "http://%v:8001/", "role": "standby"}]}]}}`,
			kea.Hook("ha"), v.host.Name, s.servers[0].host.Name, s.servers[0].host.Addr4, s.servers[1].host.Name, s.servers[1].host.Addr4)
	}
	config := v.writeConfig(t, `{"Dhcp%d": {%s, "hooks-libraries": [%s], "store-extended-info": true, "valid-lifetime": %.0f,
		"control-socket": {"socket-type": "unix", "socket-name": "%s/socket"}, "lease-database": {"type": "memfile", "name": %q, "lfc-interval": 20},
		"loggers": [{"name": "kea-dhcp%[1]d", "severity": "WARN", "output_options": [{"output": "stdout"}]},
			{"name": "kea-dhcp%[1]d.dhcp%[1]d", "severity": "INFO", "output_options": [{"output": "stdout"}]}]}}`,
		family, own, hooks, s.lifetime.Seconds(), v.dir, v.leases)
	v.command = []string{needs(t, kea.Program(fmt.Sprint("kea-dhcp", family)), fmt.Sprintf("kea-dhcp%d-server", family)), "-c", config}
	v.env, v.started = kea.Environment(v.dir), fmt.Sprintf("DHCP%d_STARTED", family)
	v.feed = []string{"feed", "kea", "--kea-config", config}
	if len(s.servers) == 2 {
		v.feed = append(v.feed, "--control", "unix:"+v.dir+"/socket")
	}
}

func (v *proofServer) configureDHCPD(t testing.TB, s *proofSite) {
	used, free := s.subnets()
	config := v.writeConfig(t, `authoritative; ping-check false; dhcp-cache-threshold 0; min-lease-time 1; default-lease-time %.0f; max-lease-time %.0[1]f;
subnet 192.0.2.0 netmask 255.255.255.0 { }
subnet %v netmask 255.255.128.0 { range %v %v; }
subnet %v netmask 255.255.128.0 { range %v; }
`, s.lifetime.Seconds(), used, s.pool[0], s.pool[len(s.pool)-1], free, s.free)
	v.command = []string{needs(t, "dhcpd", "isc-dhcp-server"), "-4", "-f", "-d", "--no-pid", "-cf", config, "-lf", v.leases, netlab.Interface}
	v.started, v.feed = "Server starting service", []string{"feed", "isc-dhcp", "--dhcpd-config", config}
}

func (v *proofServer) configureDnsmasq(t testing.TB, s *proofSite) {
	s.lifetime = max(s.lifetime, 2*time.Minute) // dnsmasq gives no shorter lease
	config := v.writeConfig(t, "port=0\nno-ping\nquiet-dhcp\ndhcp-authoritative\ndhcp-lease-max=100000\ndhcp-leasefile=%s\n"+
		"dhcp-range=%v,%v,255.255.128.0,%.0f\ndhcp-range=%v,%[5]v,255.255.128.0,%.0[4]f\n", v.leases, s.pool[0], s.pool[len(s.pool)-1], s.lifetime.Seconds(), s.free)
	v.command = []string{needs(t, "dnsmasq", "dnsmasq-base"), "--no-daemon", "--conf-file=" + config}
	v.started, v.feed = "IP range", []string{"feed", "dnsmasq", "--ipv4", "--dnsmasq-config", config, "--state", filepath.Join(v.dir, "state")}
}

// start starts the DHCP server, and waits until it serves.
func (v *proofServer) start(t testing.TB) {
	if _, err := os.Stat(v.leases); err != nil && v.feed[1] == "isc-dhcp" { // dhcpd does not start without the file
		errtest.Must(t, os.WriteFile(v.leases, nil, 0o600))
	}
	cmd := exec.Command(v.command[0], v.command[1:]...)
	cmd.Env = append(os.Environ(), v.env...)
	v.server = v.host.StartCmd(cmd)
	clitest.Until(t, clitest.Deadline(t, time.Minute), v.host.Name+" serves", func() bool {
		if !v.server.Running() {
			t.Fatalf("%s: %v\n%s", v.host.Name, v.server.Err(), v.server.Output())
		}
		return strings.Contains(v.server.Output(), v.started)
	})
}

// removeLeases removes the lease file, and the older ones beside it.
func (v *proofServer) removeLeases(t testing.TB) {
	files, err := filepath.Glob(v.leases + "*")
	errtest.Must(t, err)
	for _, f := range files {
		errtest.Must(t, os.RemoveAll(f))
	}
}

// rowsOf returns the last lines of the lease file that have the address. They show whether the server or the cluster has lost a lease.
func (v *proofServer) rowsOf(address netip.Addr) (rows []string) {
	text, _ := os.ReadFile(v.leases) // it may be lost
	for row := range strings.Lines(string(text)) {
		if strings.HasPrefix(row, address.String()+",") {
			rows = append(rows, v.host.Name+" has "+strings.TrimSpace(row))
		}
	}
	return rows[max(0, len(rows)-5):]
}

func (v *proofServer) startAgent(t testing.TB) {
	if v.agent != nil {
		v.earlier = endOf(v.earlier+v.agent.Output(), 5000)
	}
	v.agent, v.frozen = v.host.Start(clitest.Binary(t), v.feed...), false
}

func (l *proofLab) follower() *nsNode {
	return l.Nodes[(slices.Index(l.Nodes, l.Leader(l.t))+1)%len(l.Nodes)]
}

// newLease returns at the instant of a client's DHCPACK from the first server of a site.
func (l *proofLab) newLease(s *proofSite, client uint32) (address netip.Addr) {
	clitest.Until(l.t, clitest.Deadline(l.t, time.Minute), "a client gets a lease", func() bool {
		address, _ = l.book.acquire(s, s.servers[0].host, client)
		return address.IsValid()
	})
	return address
}

// awaitAnswer asks a node until it gives one of these answers for an address. If that takes long, it logs the cluster's reason.
func (l *proofLab) awaitAnswer(n *nsNode, address netip.Addr, want ...answer4) {
	l.t.Helper()
	told := time.Now()
	clitest.Until(l.t, clitest.Deadline(l.t, time.Minute), fmt.Sprintf("%s answers %v for %v", n.Name, want, address), func() bool {
		if time.Since(told) > 15*time.Second {
			out, err := l.relay.TryRun(clitest.Binary(l.t), "sources", l.clusterFlag())
			told = time.Now()
			l.t.Logf("%s still no answer for %v; leasehold sources: %v\n%s", told.Format(eventTime), address, err, out)
		}
		return slices.Contains(want, answerWithin(l.asker.byAddress(n, address), udp.DefaultHold))
	})
}
