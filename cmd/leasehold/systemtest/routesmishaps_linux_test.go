package systemtest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/randtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// routesMishaps knows by itself where each customer is. The servers may say otherwise.
type routesMishaps struct {
	*routesHistory
	random *rand.Rand
	leases map[int]string // the line for feed push, by the number of the prefix
	right  routeTable
	peers  int
}

// Numbers of prefixes. Each session takes a new one.
const (
	mishapCustomers = 8
	firstSession    = 50
)

// TestRoutesMishaps lets mishaps of a production router follow each other at random. After each, and on the way, no prefix leads to another
// customer than its own, and no route of a lease in use is missing.
func TestRoutesMishaps(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	needs(t, "keepalived", "keepalived")
	for name, config := range map[string]string{"subscribed": "", "polling": "active: false\npoll_interval: 1s\n"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := &routesMishaps{routesHistory: &routesHistory{routesRig: newRoutesRig(t, "interface_ids: {names: true}\n"+config)},
				random: randtest.New(t), leases: map[int]string{}, right: routeTable{}}
			m.monitor = m.routesRig.monitor()
			m.push(`{"change":"link","link":"sessions","prefixes":["2001:db8:5::/64"]}`)
			m.start("--set", "interfaces=[cust*, vrrp*]", "--json")
			for n := range mishapCustomers {
				m.grant(n, n, fmt.Sprint("cust", 1+n%4))
			}
			m.settle("the start")
			steps := []func(){m.move, m.release, m.forge, m.reuseName, m.move, m.release, m.forge, m.reuseName, m.reuseName, m.takeOver, m.restrict, m.restore}
			for _, i := range m.random.Perm(len(steps)) {
				steps[i]()
			}
		})
	}
}

// grant gives a prefix to a client behind an interface, with a peer-address that nobody had before.
func (m *routesMishaps) grant(n, client int, name string) {
	m.peers++
	m.leases[n] = strings.Replace(customerLease(client, name, m.peers, twoHours), customerPrefix(client), customerPrefix(n), 1)
	m.right[customerPrefix(n)] = fmt.Sprintf("fe80::%x %s", m.peers, name)
	m.push(m.leases[n])
}

// settle waits until the command has seen a later change, and checks the table and the way to it.
func (m *routesMishaps) settle(what string) {
	m.t.Helper()
	m.grant(routesWitness, routesWitness, "cust3")
	m.judge(what)
}

// judge checks the table and the way to it. ended are the routes, as "PREFIX via PEER", of customers whose prefix another has got. The server
// sends such an end before the new lease, so the command may remove the old route first.
func (m *routesMishaps) judge(what string, ended ...string) {
	m.t.Helper()
	now := m.await(what, func() routeTable { return maps.Clone(m.right) })
	changes := m.monitor.changes()
	for prefix, lines := range changes {
		for _, line := range lines {
			via, name, _ := strings.Cut(now[prefix], " ")
			deleted := strings.HasPrefix(line, "Deleted")
			route, _, _ := strings.Cut(strings.TrimPrefix(line, "Deleted "), " dev ")
			if deleted && now[prefix] != "" && !slices.Contains(ended, route) || !deleted && !strings.Contains(line, " via "+via+" dev "+name+" ") {
				m.t.Errorf("%s: %s is %q; in between: %s", what, prefix, now[prefix], line)
			}
		}
	}
}

// awaitEvent runs do, and waits until the command has printed one more event with these texts.
func (m *routesMishaps) awaitEvent(do func(), event, prefix string) {
	m.t.Helper()
	read := len(m.command.Output())
	do()
	text := fmt.Sprintf(`{"event":%q,"prefix":%q`, event, prefix)
	clitest.Until(m.t, clitest.Deadline(m.t, time.Minute), text, func() bool { return strings.Contains(m.command.Output()[read:], text) })
}

func (m *routesMishaps) move() {
	n := m.random.IntN(mishapCustomers)
	m.grant(n, n, fmt.Sprint("cust", 1+m.random.IntN(4)))
	m.settle("a move")
}

// release ends the newest lease of a link, so that no answer is newer than it.
func (m *routesMishaps) release() {
	const n = 20
	m.grant(n, n, "cust2")
	m.settle("a new lease")
	m.push(customerRelease(n))
	delete(m.right, customerPrefix(n))
	delete(m.leases, n)
	m.judge("a release")
}

// forge lets a customer on cust1 send relay data with the link of cust2: for a prefix of its own, and with the DUID of a customer there.
func (m *routesMishaps) forge() {
	const own, victim = 21, 22
	m.grant(victim, victim, "cust2")
	m.settle("a customer on cust2")
	forged := func(n int) func() {
		outer := fmt.Sprintf(`"relays":[{"link":"2001:db8:1::1","peer":"fe80::bad","interface_id":"%x"},`, "cust1")
		return func() { m.push(strings.Replace(customerLease(n, "cust2", 0xbad, twoHours), `"relays":[`, outer, 1)) }
	}
	m.awaitEvent(forged(own), "unplaced", customerPrefix(own))
	m.awaitEvent(forged(victim), "kept", customerPrefix(victim))
	m.settle("relay data from a customer")
	m.push(customerRelease(own), m.leases[victim])
	m.settle("the customer renews")
}

// reuseName ends a session without a Release, and gives its interface's name to the next customer.
func (m *routesMishaps) reuseName() {
	const name = "custppp"
	_, _ = m.router.TryRun("ip", "link", "delete", name) // the first session has none before it
	maps.DeleteFunc(m.right, func(_, route string) bool { return strings.HasSuffix(route, name) })
	m.peers++
	n := firstSession + m.peers
	m.router.Run("sh", "-ec", fmt.Sprintf(`ip tuntap add %[1]s mode tun; ip link set %[1]s up; ip address add 2001:db8:5::1/128 dev %[1]s
ip address add fe80::ffff:1 peer fe80::%x/128 dev %[1]s`, name, m.peers))
	m.leases[n] = strings.Replace(customerLease(n, name, m.peers, twoHours), `"link":""`, `"link":"2001:db8:5::1"`, 1)
	m.right[customerPrefix(n)] = fmt.Sprintf("fe80::%x %s", m.peers, name)
	m.push(m.leases[n])
	m.settle("the next session")
}

// takeOver makes the router the master of cust1, and the backup again. Its partner has relayed a lease.
func (m *routesMishaps) takeOver() {
	const n = 23
	m.grant(n, n, "cust1")
	m.push(strings.Replace(m.leases[n], routesGateways["cust1"], "2001:db8:1::2", 1))
	m.settle("a lease through the partner")
	dir := m.t.TempDir()
	config := m.write(dir, "vrrp_instance gateway {\ninterface cust1\nvirtual_router_id 7\nversion 3\nadvert_int 0.2\nuse_vmac\n"+
		"virtual_ipaddress {\nfe80::7/64\n2001:db8:1::7/64\n}\n}\n")
	keepalived := m.router.Start("keepalived", "-nlP", "-f", config, "-p", dir+"/pid", "-r", dir+"/vrrp")
	clitest.Until(m.t, clitest.Deadline(m.t, time.Minute), "the router is the master", func() bool {
		return strings.Contains(m.router.Run("ip", "-6", "address"), "2001:db8:1::7/64")
	})
	m.settle("as the master")
	keepalived.Stop(time.Minute)
	m.settle("as the backup")
}

func (m *routesMishaps) write(dir, text string) string {
	file := filepath.Join(dir, "file")
	errtest.Must(m.t, os.WriteFile(file, []byte(text), 0o644))
	return file
}

// restrict gives the router a stanza that lacks cust2, and corrects it.
func (m *routesMishaps) restrict() {
	const n = 24
	apply := func(links string) func() {
		return func() {
			stanza := fmt.Sprintf(`requestors: [{name: router, prefixes: ["%v/128"], restricted: {links: [%s]}}]`, m.router.Addr, links)
			m.node.Host.Run(m.node.Binary, "policy", "apply", "--force", m.write(m.t.TempDir(), stanza), "--cluster", m.node.GRPC)
		}
	}
	m.grant(n, n, "cust2")
	m.settle("a customer on cust2")
	m.awaitEvent(apply(`"2001:db8:1::/64", "2001:db8:3::/64", "2001:db8:5::/64"`), "kept", customerPrefix(n))
	m.settle("a stanza that lacks a link")
	apply(`"2001:db8::/32"`)()
	m.grant(n, n, "cust2")
	m.settle("the stanza is corrected")
}

// restore takes the node back to a backup that lacks a customer, and has the former customer of a prefix. Then the agent comes.
func (m *routesMishaps) restore() {
	const reused, newer = 25, 26
	m.grant(reused, reused, "cust1")
	former := fmt.Sprintf("%s via fe80::%x", customerPrefix(reused), m.peers)
	m.settle("before the backup")
	backup, saved := filepath.Join(m.t.TempDir(), "backup"), time.Now()
	m.node.Host.Run(m.node.Binary, "snapshot", "save", backup, "--cluster", m.node.GRPC)
	// Times are in seconds, and a change may seem one second older than it is. So the router can tell only leases apart that differ by three.
	clitest.Until(m.t, clitest.Deadline(m.t, time.Minute), "the backup is old", func() bool { return time.Since(saved) > 3*time.Second })
	m.grant(reused, 99, "cust2")
	m.grant(newer, newer, "cust1")
	m.judge("after the backup", former)
	m.awaitEvent(func() {
		m.node.Kill()
		errtest.Must(m.t, os.RemoveAll(m.node.DataDir))
		m.node.Host.Run(m.node.Binary, "snapshot", "restore", backup, "--config", m.node.Config)
		m.node.Start()
	}, "kept", customerPrefix(newer))
	m.judge("the backup is restored")
	m.push(slices.Collect(maps.Values(m.leases))...)
	m.settle("the agent has come")
}
