package systemtest

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// noRenewal is a T1 that no test reaches: a Renew would mend what the test looks for.
const noRenewal = 30 * time.Minute

// TestAccessNetworks: customers with real clients answer at their prefixes and leased addresses, behind real PPPoE, and behind QinQ in a VRF.
func TestAccessNetworks(t *testing.T) {
	if os.Getenv("LEASEHOLD_INTEROP") == "" {
		t.Skip("runs with LEASEHOLD_INTEROP=1 (make interop)")
	}
	for program, debian := range map[string]string{
		"pppd": "ppp", "pppoe-server": "pppoe", "dhcpcd": "dhcpcd-base", "dhcp6c": "wide-dhcpv6-client", "/lib/systemd/systemd-networkd": "systemd",
		"dnsmasq": "dnsmasq-base", "dhcrelay": "isc-dhcp-relay", "kea-dhcp6": "kea-dhcp6-server", "dhcpd": "isc-dhcp-server", "ping": "iputils-ping",
	} {
		needs(t, program, debian)
	}
	const probe = "ip link add inet type vrf table 10; ip link add link eth0 type vlan id 1; : </dev/ppp; test -e /proc/net/pppoe"
	if out, err := netlab.New(t).Host("probe").TryRun("sh", "-ec", probe); err != nil {
		t.Logf("this kernel lacks PPPoE, VLANs or VRFs: %s", out)
		runInGuest(t)
		return
	}
	for _, server := range []string{"kea", "dhcpd"} {
		t.Run("PPPoE-"+server, func(t *testing.T) {
			a := newAccessNetwork(t, server)
			a.checkPPPoE("", a.block("sh", "pppoe-server-options"))
			a.checkOthersIdentifier()
		})
		t.Run("QinQ-VRF-"+server, func(t *testing.T) { newAccessNetwork(t, server).checkQinQ() })
	}
	for name, option := range map[string]string{"fixed-identifiers": "::1,::1:$n", "shared-identifier": "::1,::2"} {
		t.Run(name, func(t *testing.T) {
			a := newAccessNetwork(t, "kea")
			assign := `for n in 1 2 3; do sed -i "s/secret$n \*$/& -- ipv6 ` + option + `/" /etc/ppp/chap-secrets; done`
			a.checkPPPoE("", a.block("sh", "pppoe-server-options")+assign)
			a.run(a.router, "ip -6 address | grep -E 'peer fe80::(2|1:3)/'")
		})
	}
	t.Run("subscriber-addresses", func(t *testing.T) {
		a := newAccessNetwork(t, "kea")
		a.rights = "+net_admin"
		a.checkPPPoE("subscriber_addresses: true", a.block("sh", "pppoe-server-options")+a.block("sh", "PPP_IPPARAM"))
		a.checkOthersIdentifier()
	})
	t.Run("no-replies", func(t *testing.T) { newAccessNetwork(t, "kea").checkWarning() })
}

// accessNetwork is a node, a DHCP server with its agent, and a router with three customers behind its interface eth1.
type accessNetwork struct {
	*routesPage
	server *netlab.Host // pings come from here too
	homes  []*accessHome
	rights string // the Linux capabilities of `leasehold routes`
}

// accessHome is a customer's router.
type accessHome struct {
	*netlab.Host
	number    int
	client    string
	process   *netlab.Process
	addresses []string // the leased one, and one of the prefix
}

func newAccessNetwork(t *testing.T, server string) *accessNetwork {
	a := &accessNetwork{routesPage: &routesPage{t: t, dir: t.TempDir(), nsCluster: startNSCluster(t, 1, "cluster.join=[]")}, rights: "+net_admin,+net_raw"}
	a.server, a.router = a.Lab.Host("server"), a.Lab.Host("router")
	a.files = ownFileSystems(t, clitest.Deadline(t, time.Minute), a.server, a.dir)
	a.router.Sysctl("net/ipv6/conf/all/forwarding", "1")
	a.run(a.router, `ip address add 2001:db8::7/64 dev eth0; ip link add eth1 up type bridge mcast_snooping 0
rm -rf /etc/leasehold /var/lib/leasehold-routes; mkdir /etc/leasehold; install -d -o nobody /var/lib/leasehold-routes
: >/run/leasehold; mount --bind "$(command -v leasehold)" /run/leasehold`) // only root may enter the program's folder
	a.run(a.server, "ip address add 2001:db8::10/64 dev eth0 nodad; ip -6 route add default via 2001:db8::7")
	a.awaitLink(a.server, "eth0")
	a.show(a.start(a.server, fmt.Sprintf("exec %s %s %.0f", a.script("server"), server, noRenewal.Seconds())))
	for i, c := range []struct{ login, client string }{{"alice", "dhcpcd"}, {"bob", "WIDE"}, {"carol", "networkd"}} {
		h := &accessHome{Host: a.Lab.Host(c.login), number: i + 1, client: c.client}
		h.Run("sh", "-ec", fmt.Sprintf(`ip link delete eth0; ip link add lan up type veth peer name pc; ip link set pc up
ip link add line up type veth peer name %[1]s netns %[2]s; ip -n %[2]s link set %[1]s master eth1 up`, h.Name, a.router.Namespace()))
		a.homes = append(a.homes, h)
	}
	a.await("the agent has sent the link", a.server, "leasehold links | grep 2001:db8:1::/64")
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := a.try(a.router, "ip -6 -o address; ip -6 route show table all proto 139; leasehold bindings --json --relay-data")
			t.Logf("the router has:\n%s", out)
		}
	})
	return a
}

// checkPPPoE follows the manual.
func (a *accessNetwork) checkPPPoE(keys, script string) {
	a.setUpPPPoE(script, keys)
	a.dialAll("at first")
	a.dialAll("in a new session") // the router has not noticed that the former one is dead
	a.switchOffRouter()
	a.startPPPoE()
	a.dialAll("after a reboot")
	a.awaitDoctor("^No fault is seen.* 6 routes")
}

// checkWarning lets a customer dial in again while `leasehold routes` lacks CAP_NET_RAW, and so cannot read DHCP replies. Both `leasehold routes` and
// `leasehold doctor` must warn.
func (a *accessNetwork) checkWarning() {
	h := a.homes[1]
	a.rights = "+net_admin"
	a.setUpPPPoE(a.block("sh", "pppoe-server-options"), "")
	a.connect("at first", h, h.login())
	if log := a.services[0].Output(); !strings.Contains(log, "CAP_NET_RAW") {
		a.t.Errorf("the command does not say what it lacks:\n%s", log)
	}
	a.switchOffRouter() // else its dead session would keep the routes until pppd gives up
	a.startPPPoE()
	a.restartHome(h, h.login())
	a.awaitDoctor("^WARNING.*routes-unplaced")
}

// checkOthersIdentifier lets a customer insist on the link-local address of one who is away.
func (a *accessNetwork) checkOthersIdentifier() {
	away, h := a.homes[2], a.homes[1]
	route := a.run(a.router, "ip -6 address show dev $(ip -6 route get "+away.addresses[0]+` | grep -oP 'dev \K\S+')`)
	identifier := regexp.MustCompile(`peer fe80(::[0-9a-f:]+)`).FindStringSubmatch(route)[1]
	a.switchOffRouter()
	a.startPPPoE()
	a.connect("with another's identifier", h, fmt.Sprintf("%s ipv6 %s,::1", h.login(), identifier))
	if routes := a.router.Run("ip", "-6", "route", "show", "proto", "139"); strings.Count(routes, " dev ") != 2 || !strings.Contains(routes, "via fe80"+identifier+" ") {
		a.t.Errorf("want only the two routes of %s, by the address of %s:\n%s", h.Name, away.Name, routes)
	}
}

func (a *accessNetwork) setUpPPPoE(script, keys string) {
	a.run(a.router, script)
	a.configureRoutes(`interfaces: ["ppp*"]` + "\n" + keys)
	a.startPPPoE()
}

func (a *accessNetwork) startPPPoE() {
	a.startUnprivilegedRoutes()
	a.await("the command runs", a.router, "grep @leasehold-routes /proc/net/unix")
	for line := range strings.Lines(a.block("sh", "pppoe-server -F")) {
		a.services = append(a.services, a.startWithChildren(a.router, line))
	}
}

// dialAll lets the customers dial in, each time in the opposite order.
func (a *accessNetwork) dialAll(when string) {
	for _, h := range a.homes {
		a.connect(when, h, h.login())
	}
	a.awaitAnswers(a.homes...)
	slices.Reverse(a.homes)
}

func (h *accessHome) login() string {
	return fmt.Sprintf("user %s password secret%d", h.Name, h.number)
}

func (a *accessNetwork) checkQinQ() {
	a.router.Sysctl("net/ipv4/udp_l3mdev_accept", "1") // for the relay
	a.router.Sysctl("net/ipv6/conf/eth0/keep_addr_on_down", "1")
	a.run(a.router, "ip link add inet up type vrf table 10; ip link set eth0 master inet")
	a.configureRoutes(`interfaces: ["cust*"]
vrf: inet
servers_vrf: inet
interface_ids: {fixed: [{interface: cust1, number: 101}, {interface: cust2, number: 102}, {interface: cust3, number: 103}]}`)
	a.startQinQ("1 2 3")
	for _, h := range a.homes {
		a.connect("at first", h, "")
	}
	a.awaitAnswers(a.homes...)
	a.switchOffRouter()
	a.router.Run("ip", "link", "delete", "outer")
	a.startQinQ("3 2 1")
	began := time.Now()
	a.awaitAnswers(a.homes...) // they have noticed nothing, and do not ask
	a.t.Logf("after a reboot: all answer %.1f s after the command's start", time.Since(began).Seconds())
	a.awaitDoctor("^No fault is seen.* 6 routes")
}

func (a *accessNetwork) startQinQ(order string) {
	a.run(a.router, `ip link add outer up link eth1 type vlan protocol 802.1ad id 100
for n in `+order+`; do
	ip link add cust$n link outer master inet type vlan id 10$n; ip link set cust$n up
	ip address add 2001:db8:1::1/64 dev cust$n; ip address add fe80::1/64 dev cust$n
done`)
	a.services = append(a.services, a.startWithChildren(a.router, "dhcrelay -6 -d --no-pid -I -l cust1#101 -l cust2#102 -l cust3#103 -u 2001:db8::10%eth0"))
	a.startUnprivilegedRoutes()
}

func (a *accessNetwork) configureRoutes(keys string) {
	a.run(a.router, fmt.Sprintf("echo 'servers: [%q]\nlog: {level: debug}\n%s' >/etc/leasehold/routes.yaml", a.Nodes[0].Leasequery, keys))
}

// startUnprivilegedRoutes starts `leasehold routes` as the user "nobody", with the capabilities in a.rights. By default these are the capabilities of the
// shipped systemd unit.
func (a *accessNetwork) startUnprivilegedRoutes() {
	a.services = append(a.services, a.show(a.start(a.router, "exec setpriv --reuid nobody --regid nogroup --clear-groups --no-new-privs --pdeathsig keep "+
		"--{inh-caps,ambient-caps,bounding-set}=-all,"+a.rights+" /run/leasehold routes --config /etc/leasehold/routes.yaml")))
}

// switchOffRouter ends its programs, sessions and routes. The state file stays.
func (a *accessNetwork) switchOffRouter() {
	// The file is written a second after a change. Only it shows that the address of a former session was this router's.
	a.await("the state file has the lease of each route", a.router, `for prefix in $(ip -6 route show table all proto 139 | cut -d' ' -f1); do
	grep -E "\"prefix\":\"$prefix(/128)?\"" /var/lib/leasehold-routes/routes.json || exit 1
done`)
	for _, s := range slices.Backward(a.services) {
		s.KillGroup()
	}
	a.services = nil
	a.await("sessions and relay are gone", a.router, "! grep -E 'ppp|:0223 ' /proc/net/dev /proc/net/udp6")
	a.router.Run("ip", "-6", "route", "flush", "table", "all", "proto", "139")
	for _, h := range a.homes {
		if len(h.addresses) > 0 && a.answers(h) {
			a.t.Fatalf("%s answers without routes", h.Name)
		}
	}
}

// connect restarts a customer's router, and logs how soon it answers.
func (a *accessNetwork) connect(when string, h *accessHome, options string) {
	began := time.Now()
	a.restartHome(h, options)
	leased := time.Now()
	a.awaitAnswers(h)
	a.t.Logf("%s: %s answers at %v %.1f s after its lease, %.1f s after its start", when, h.client, h.addresses, time.Since(leased).Seconds(), time.Since(began).Seconds())
}

// restartHome cuts the power of a customer's router, starts it, and waits for its lease. Without options of pppd it uses its VLAN.
func (a *accessNetwork) restartHome(h *accessHome, options string) {
	if h.process != nil {
		h.process.KillGroup()
		a.await(h.Name+" is off", h.Host, "ip -6 address flush scope global; ! ip link show wan")
	}
	h.process = a.startWithChildren(h.Host, fmt.Sprintf("%s %d %s %s", a.script("customer"), h.number, h.client, options))
	clitest.Until(a.t, clitest.Deadline(a.t, time.Minute), h.Name+" has an address and a prefix", func() bool {
		if !h.process.Running() {
			a.t.Fatalf("%s has ended", h.client)
		}
		errtest.Must(a.t, h.Do(h.readAddresses))
		return len(h.addresses) == 2
	})
}

// readAddresses starts no program, which would take much of an emulated processor.
func (h *accessHome) readAddresses() error {
	all, err := net.InterfaceAddrs()
	h.addresses = nil
	for _, a := range all {
		if ip := a.(*net.IPNet).IP; ip.IsGlobalUnicast() {
			h.addresses = append(h.addresses, ip.String())
		}
	}
	return err
}

func (a *accessNetwork) awaitAnswers(homes ...*accessHome) {
	for _, h := range homes {
		clitest.Until(a.t, clitest.Deadline(a.t, time.Minute), fmt.Sprint(h.Name, " answers at ", h.addresses), func() bool { return a.answers(h) })
	}
}

func (a *accessNetwork) answers(h *accessHome) bool {
	for _, address := range h.addresses {
		if _, err := a.server.TryRun("ping", "-n", "-c1", "-W0.3", address); err != nil {
			return false
		}
	}
	return true
}

func (a *accessNetwork) awaitDoctor(pattern string) {
	a.await("doctor says "+pattern, a.router,
		fmt.Sprintf(`said=$(env -u %s leasehold doctor) || true; echo "$said"; grep -q %q <<<"$said"`, cli.ClusterVariable, pattern))
}

// startWithChildren starts a command whose end also ends the programs that have detached from it, as pppd does.
func (a *accessNetwork) startWithChildren(h *netlab.Host, command string) *netlab.Process {
	return a.show(a.start(h, "exec unshare --uts --pid --mount-proc --kill-child "+command))
}

func (a *accessNetwork) script(name string) string {
	return clitest.Repository(a.t) + "/cmd/leasehold/systemtest/testdata/access/" + name
}
