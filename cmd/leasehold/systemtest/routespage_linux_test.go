package systemtest

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// routesPage is the network of docs/routes.md: three nodes, Kea with an agent, a router, and a customer on each of its two interfaces.
type routesPage struct {
	*nsCluster
	t         *testing.T
	dir       string
	kea       *netlab.Host // pings come from here too
	agent     *netlab.Process
	customers []*netlab.Host
	clients   []*netlab.Process // of the customers
	addresses []string          // one of each customer's prefix

	files    *netlab.Process // holds the router's file systems, which outlive its restarts
	router   *netlab.Host
	boots    int
	services []*netlab.Process // that run on the router
}

const routesPageKea = `{ "Dhcp6": { %s
  "store-extended-info": true, "server-id": { "type": "EN", "enterprise-id": 32473, "identifier": "01", "persist": false },
  "interfaces-config": { "interfaces": [ "eth0/2001:db8::10" ] },
  "lease-database": { "type": "memfile", "name": "/var/lib/kea/kea-leases6.csv", "lfc-interval": 0 },
  "subnet6": [
    { "id": 1, "subnet": "2001:db8:1::/64", "pd-pools": [ { "prefix": "2001:db8:8000::", "prefix-len": 48, "delegated-len": 56 } ] },
    { "id": 2, "subnet": "2001:db8:2::/64", "pd-pools": [ { "prefix": "2001:db8:8001::", "prefix-len": 48, "delegated-len": 56 } ] }
  ]
} }`

// routesPageShell is what the page's commands find on the router. The test starts the units that they enable.
const routesPageShell = `systemctl() { [ "$1 $2" = "enable --now" ] && ln -s ../$3.service /etc/systemd/system/enabled/; }
`

// TestRoutesPage: somebody sets up a router as docs/routes.md says, word for word. Customers with a real client get prefixes from Kea
// through a real relay, and can be reached again after each restart of the router.
func TestRoutesPage(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for _, relay := range []struct{ program, debian string }{
		{"dhcrelay", "isc-dhcp-relay"}, {"dnsmasq", "dnsmasq-base"}, {"dhcp6relay", "wide-dhcpv6-relay"}, {"dibbler-relay", "dibbler-relay"},
	} {
		t.Run(relay.program, func(t *testing.T) {
			if relay.program != "dhcrelay" && os.Getenv("LEASEHOLD_INTEROP") == "" {
				t.Skip("runs with LEASEHOLD_INTEROP=1 (make interop)")
			}
			needs(t, "/usr/sbin/"+relay.program, relay.debian)
			p := newRoutesPage(t, "")
			p.follow(relay.program)
			p.checkBird()
			p.checkRules()
			p.comeBackWithAnotherAddress()
			p.restartWithStateFile()
			p.rebind()
			p.restartWithoutStateFile(false)
			p.restartWithoutStateFile(true)
		})
	}
}

// newRoutesPage makes the network. timers are further keys of Kea's file, each followed by a comma.
func newRoutesPage(t *testing.T, timers string) *routesPage {
	for program, debian := range map[string]string{"kea-dhcp6": "kea-dhcp6-server", "dhclient": "isc-dhcp-client", "ping": "iputils-ping", "bird": "bird2"} {
		needs(t, program, debian)
	}
	p := &routesPage{t: t, dir: t.TempDir()}
	p.nsCluster = newNSCluster(t, 3, strings.Replace(strings.TrimSpace(p.block("yaml", "active:")), ": ", "=", 1))
	for i, n := range p.Nodes {
		n.Host.Run("ip", "address", "add", fmt.Sprintf("2001:db8::%d/64", i+1), "dev", "eth0")
		n.Start()
	}
	p.kea = p.Lab.Host("kea")
	p.kea.Run("sh", "-ec", "ip address add 2001:db8::10/64 dev eth0 nodad; ip -6 route add default via 2001:db8::7")
	p.files = ownFileSystems(t, clitest.Deadline(t, time.Minute), p.kea, p.dir)
	p.run(p.kea, fmt.Sprintf(`rm -rf /etc/leasehold /var/lib/kea; mkdir -p /etc/systemd/system/enabled /var/lib/kea /run/kea
cp %s/deploy/systemd/leasehold-routes.service /etc/systemd/system
echo '%s' >/etc/kea/kea-dhcp6.conf`, clitest.Repository(t), fmt.Sprintf(routesPageKea, timers)))
	p.boot()
	for i := range 2 {
		c := p.Lab.Host(fmt.Sprintf("customer%d", i+1))
		c.Run("sh", "-ec", fmt.Sprintf(`ip link delete eth0
ip link add wan address 02:00:00:00:00:0%[1]d type veth peer name cust%[1]d netns %[2]s
ip link set wan up; ip -6 route add default via fe80::1 dev wan`, i+1, p.router.Namespace()))
		p.customers = append(p.customers, c)
	}
	p.linksUp()
	p.awaitLink(p.kea, "eth0")
	p.show(p.start(p.kea, "exec kea-dhcp6 -c /etc/kea/kea-dhcp6.conf"))
	p.AwaitReady(t)
	p.await("Kea has a lease file", p.kea, "test -e /var/lib/kea/kea-leases6.csv")
	p.startAgent()
	return p
}

func (p *routesPage) startAgent() {
	p.agent = p.show(p.start(p.kea, "exec leasehold feed kea --leases /var/lib/kea/kea-leases6.csv --kea-config /etc/kea/kea-dhcp6.conf --source kea"))
}

// follow does the steps of the page with one of its relay programs, and starts the customers.
func (p *routesPage) follow(relay string) {
	p.await("the router may ask", p.kea, p.block("sh", "relays add"))
	unit := p.block("sh", "dhcp6-relay.service")
	if relay != "dhcrelay" {
		unit = regexp.MustCompile(`ExecStart=.*\n`).ReplaceAllLiteralString(unit, p.block("ini", relay))
	}
	if relay == "dibbler-relay" {
		unit += p.block("sh", "/etc/dibbler")
	}
	p.run(p.router, unit)
	p.startUnit("dhcp6-relay", "")
	p.run(p.router, "nft -f - <<'END'\n"+p.block("nft", "saddr")+"END") // the rules must let DHCPv6 pass
	p.run(p.router, p.block("sh", "servers:")+p.block("sh", "--now leasehold-routes"))
	p.startRoutes()
	for _, c := range p.customers {
		p.awaitLink(c, "wan")
		p.clients = append(p.clients, p.startClient(c))
	}
	for _, c := range p.customers {
		prefix := p.await(c.Name+" has a prefix", c, fmt.Sprintf(`grep -m1 -oP 'iaprefix \K[0-9a-f:]+(?=/)' /var/lib/dhcp/dhclient6.%s.leases`, c.Name))
		address := strings.TrimSpace(prefix) + "1"
		c.Run("ip", "address", "add", address, "dev", "lo")
		p.addresses = append(p.addresses, address)
	}
	p.awaitPings()
	shown := p.run(p.router, p.block("sh", "route show"))
	for line := range strings.Lines(p.block("text", "metric 1139")) {
		if !strings.Contains(shown, line) {
			p.t.Errorf("the page shows %q, and the router:\n%s", line, shown)
		}
	}
}

func (p *routesPage) startClient(c *netlab.Host) *netlab.Process {
	return p.show(p.start(c, fmt.Sprintf("exec dhclient -6 -P -d -D LL --no-pid -sf /bin/true -lf /var/lib/dhcp/dhclient6.%s.leases wan", c.Name)))
}

// comeBackWithAnotherAddress lets the first customer forget its lease, and ask again from another link-local address. Kea keeps the old link-local
// address in the lease's relay data.
func (p *routesPage) comeBackWithAnotherAddress() {
	c := p.customers[0]
	p.clients[0].Kill()
	p.run(c, fmt.Sprintf("rm /var/lib/dhcp/dhclient6.%s.leases; ip -6 address flush dev wan; ip address add fe80::77/64 dev wan nodad", c.Name))
	p.clients[0] = p.startClient(c)
	p.await("the route follows the reply", p.router, "ip -6 route show proto 139 | grep 'via fe80::77 '")
	p.await("the state file has the reply", p.router, "grep fe80::77 "+p.stateFile())
	p.awaitPings()
}

// rebind restarts the DHCP client of the first customer. The client still has its lease, so it sends a Rebind. Kea stores the relay data of that Rebind.
func (p *routesPage) rebind() {
	p.clients[0].Kill()
	p.clients[0] = p.startClient(p.customers[0])
	p.await("the cluster has the new address", p.kea, "leasehold bindings --json --relay-data | grep fe80::77")
}

// checkBird requires that bird, set up as the page says, learns the customers' routes and no others.
func (p *routesPage) checkBird() {
	p.run(p.router, "ip -6 route add 2001:db8:7::/48 via fe80::7 dev cust1\ncat >/etc/bird.conf <<'END'\nrouter id 192.0.2.7;\n"+p.block("bird", "learn")+"END")
	bird := p.show(p.start(p.router, "exec bird -f -c /etc/bird.conf -s /run/bird.ctl"))
	defer bird.Kill()
	out := p.await("bird has both routes", p.router, `all=$(birdc -s /run/bird.ctl show route); echo "$all"; [ $(grep -c /56 <<<"$all") = 2 ]`)
	if strings.Contains(out, "2001:db8:7::") {
		p.t.Errorf("bird has learnt another program's route:\n%s", out)
	}
}

// checkRules requires that the page's rules of nftables drop a neighbour's source address, a packet that would go back to its sender, and
// a customer's Relay-Forward.
func (p *routesPage) checkRules() {
	rules := strings.NewReplacer("ppp*", "cust*", " drop", " counter drop").Replace(p.block("nft", "saddr"))
	p.run(p.router, "nft flush ruleset; nft -f - <<'END'\n"+rules+"END")
	p.awaitPings()
	dropped := func(rule string) string { return "nft list ruleset | grep '" + rule + " counter packets [1-9]'" }
	for rule, ping := range map[string]string{
		"oif missing": fmt.Sprintf("ip address replace %[1]s dev lo; ping -c1 -W0.1 -I %[1]s 2001:db8::10", p.addresses[1]),
		"oif exists":  fmt.Sprintf("ping -c1 -W0.1 -I %[1]s %[1]s0", p.addresses[0]), // of its prefix, and unused
	} {
		clitest.Until(p.t, clitest.Deadline(p.t, time.Minute), "a packet is dropped by "+rule, func() bool {
			_, _ = p.try(p.customers[0], ping) // it gets no answer
			_, err := p.try(p.router, dropped(rule))
			return err == nil
		})
	}
	p.customers[0].Run("ip", "address", "delete", p.addresses[1]+"/128", "dev", "lo")

	p.run(p.router, "nft -f - <<'END'\n"+strings.Replace(p.block("nft", "dport 547"), " drop", " counter drop", 1)+"END")
	p.run(p.customers[1], `for type in 01 0c; do printf "\x${type}abc" >/dev/udp/fe80::1%wan/547; done`) // Solicit, and Relay-Forward
	p.await("only the relay's message is dropped", p.router, "nft list table ip6 relays | grep 'counter packets 1 '")
}

func (p *routesPage) restartWithStateFile() {
	for _, a := range p.addresses {
		p.await("the state file has "+a, p.router, fmt.Sprintf("grep -q %s/56 %s", strings.TrimSuffix(a, "1"), p.stateFile()))
	}
	p.boot()
	for _, n := range p.Nodes {
		p.Lab.CutBoth(p.router, n.Host)
	}
	p.linksUp()
	p.startUnit("dhcp6-relay", "")
	p.await("the router answers", p.kea, "ping -c1 -W1 2001:db8::7")
	for _, a := range p.addresses {
		if out, _ := p.try(p.kea, "ping -c1 -W1 "+a); !strings.Contains(out, " 0 received") {
			p.t.Fatalf("without leasehold routes: %s", out)
		}
	}
	p.startRoutes()
	p.awaitPings()
}

// restartWithoutStateFile starts the command before the links, whose addresses then are tentative for a while, as at a boot. With
// killLeader it starts when the network is there, just after the leader has died: else it could have its answer before.
func (p *routesPage) restartWithoutStateFile(killLeader bool) {
	p.boot()
	errtest.Must(p.t, os.RemoveAll(p.stateFile()))
	p.router.Sysctl("net/ipv6/conf/eth0/accept_dad", "1")
	if !killLeader {
		p.startRoutes()
	}
	leader, other := p.Leader(p.t), "[2001:db8::3]:547"
	if leader == p.Nodes[2] {
		other = "[2001:db8::2]:547"
	}
	p.linksUp()
	ctx := clitest.Deadline(p.t, time.Minute)
	clitest.Until(p.t, ctx, "the network allows a connection", func() bool {
		c, err := p.router.Dial(ctx, net.Dialer{Timeout: 100 * time.Millisecond}, "tcp", other)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
	allowed := time.Now()
	if killLeader {
		leader.Kill()
		p.startRoutes()
	}
	clitest.Until(p.t, ctx, "both routes are there", func() bool { return strings.Count(p.router.Run("ip", "-6", "route"), "/56") == 2 })
	routed := time.Since(allowed)
	p.awaitPings()
	p.t.Logf("leader killed: %v; from the first connection that the network allows: routes after %v, both pings after %v",
		killLeader, routed.Round(time.Millisecond), time.Since(allowed).Round(time.Millisecond))
}

// boot makes the router's namespace anew. It has the cables of the old one, under other numbers; all links are down.
func (p *routesPage) boot() {
	old := p.router
	p.boots++
	p.router = p.Lab.Host(fmt.Sprintf("router%d", p.boots))
	p.router.Sysctl("net/ipv6/conf/all/forwarding", "1")
	p.router.Run("ip", "link", "set", "eth0", "down", "address", "02:00:00:00:01:07")
	if old == nil {
		return
	}
	for _, s := range p.services {
		s.Kill()
	}
	old.LinkDown()
	for i := range p.customers {
		name := fmt.Sprintf("cust%d", i+1)
		index, _, _ := strings.Cut(old.Run("ip", "-o", "link", "show", name), ":")
		_, _ = p.router.TryRun("ip", "link", "add", "was-"+name, "index", index, "type", "bridge") // fails if the number is taken already
		old.Run("ip", "link", "set", name, "netns", p.router.Namespace())
	}
}

func (p *routesPage) linksUp() {
	p.router.Run("sh", "-ec", `for n in 1 2; do
	ip link set cust$n up; ip address add 2001:db8:$n::1/64 dev cust$n; ip address add fe80::1/64 dev cust$n
done
ip link set eth0 up; ip address add 2001:db8::7/64 dev eth0`)
}

// awaitLink waits until an interface has a carrier and usable addresses: DHCPv6 programs look only once.
func (p *routesPage) awaitLink(h *netlab.Host, name string) {
	p.await(name+" of "+h.Name+" is up", h, fmt.Sprintf(`ip address show %[1]s | grep 'state UP'; ip address show %[1]s | grep fe80::
[ -z "$(ip address show %[1]s tentative)" ]`, name))
}

func (p *routesPage) awaitPings() {
	p.t.Helper()
	for _, a := range p.addresses {
		p.await(a+" answers", p.kea, "ping -c1 -W0.2 "+a)
	}
}

func (p *routesPage) stateFile() string { return filepath.Join(p.dir, "routes.json") }

func (p *routesPage) startRoutes() { p.startUnit("leasehold-routes", " --state-file "+p.stateFile()) }

// startUnit runs the ExecStart of a unit that the page has enabled.
func (p *routesPage) startUnit(name, flags string) {
	if name == "dhcp6-relay" {
		for _, link := range []string{"eth0", "cust1", "cust2"} { // network-online.target
			p.awaitLink(p.router, link)
		}
	}
	line := p.run(p.router, "sed -n 's/^ExecStart=//p' /etc/systemd/system/enabled/"+name+".service")
	line = strings.NewReplacer("%%", "%", "/usr/bin/leasehold", clitest.Binary(p.t), "\n", "").Replace(line)
	p.services = append(p.services, p.show(p.start(p.router, "exec "+line+flags)))
}

// block is the page's first block of a language that has a text in it.
func (p *routesPage) block(language, text string) string {
	p.t.Helper()
	for _, b := range append(clitest.CodeBlocks(p.t, "routes.md", language), clitest.CodeBlocks(p.t, "ppp.md", language)...) {
		if strings.Contains(b, text) {
			return b
		}
	}
	p.t.Fatalf("docs/routes.md and ppp.md have no block of %q with %q", language, text)
	return ""
}

// inside are the arguments of nsenter that run a script with the test's own file systems.
func (p *routesPage) inside(script string) []string {
	var cluster []string
	for _, n := range p.Nodes {
		cluster = append(cluster, n.GRPC)
	}
	return []string{"--target", fmt.Sprint(p.files.PID()), "--mount", "env", "-u", cli.NodeFileVariable, cli.ClusterVariable + "=" + strings.Join(cluster, ","),
		"PATH=" + filepath.Dir(clitest.Binary(p.t)) + ":" + os.Getenv("PATH"), "bash", "-euc", routesPageShell + script}
}

func (p *routesPage) start(h *netlab.Host, script string) *netlab.Process {
	return h.Start("nsenter", p.inside(script)...)
}

func (p *routesPage) try(h *netlab.Host, script string) (string, error) {
	return h.TryRun("nsenter", p.inside(script)...)
}

func (p *routesPage) run(h *netlab.Host, script string) string {
	p.t.Helper()
	return h.Run("nsenter", p.inside(script)...)
}

// await runs a script until it succeeds, and returns what it wrote.
func (p *routesPage) await(what string, h *netlab.Host, script string) (out string) {
	p.t.Helper()
	var err error
	defer func() {
		if err != nil {
			p.t.Logf("%s: %v: %s", script, err, out)
		}
	}()
	clitest.Until(p.t, clitest.Deadline(p.t, time.Minute), what, func() bool {
		out, err = p.try(h, script)
		return err == nil
	})
	return out
}

// show logs what a process wrote if the test fails.
func (p *routesPage) show(process *netlab.Process) *netlab.Process {
	p.t.Cleanup(func() {
		if p.t.Failed() {
			p.t.Logf("on %s:\n%s", process.Host.Name, process.Output())
		}
	})
	return process
}
