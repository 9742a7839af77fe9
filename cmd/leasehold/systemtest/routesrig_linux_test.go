package systemtest

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// routesRig is a node, and a router with these interfaces. The server does not know the link of cust0; cust3 and cust4 share an address.
type routesRig struct {
	*nsCluster
	t       *testing.T
	node    *nsNode
	router  *netlab.Host
	ports   *netlab.Host // has the other ends of the router's cables
	flags   []string     // of every run of the command
	command *netlab.Process
}

var routesGateways = map[string]string{
	"cust0": "2001:db8::1", "cust1": "2001:db8:1::1", "cust2": "2001:db8:2::1", "cust3": "2001:db8:3::1", "cust4": "2001:db8:3::1",
}

// routeTable has "NEXT-HOP INTERFACE", or "unreachable", for each prefix.
type routeTable map[string]string

func newRoutesRig(t *testing.T, config string) *routesRig {
	return newRoutesRigOn(t, startNSCluster(t, 1, "cluster.join=[]"), config)
}

// newRoutesRigOn uses the first node of a cluster.
func newRoutesRigOn(t *testing.T, c *nsCluster, config string) *routesRig {
	r := &routesRig{nsCluster: c, t: t}
	r.node, r.router, r.ports = r.Nodes[0], r.Lab.Host("router"), r.Lab.Host("ports")
	file := filepath.Join(r.Lab.Dir(), "routes.yaml")
	errtest.Must(t, os.WriteFile(file, fmt.Appendf(nil, "servers: [%q]\ninterfaces: [\"cust*\"]\n%s", r.node.Leasequery, config), 0o644))
	r.flags = []string{"routes", "--config", file, "--state-file", filepath.Join(r.Lab.Dir(), "routes.json")}
	for name := range routesGateways {
		r.plug(name)
	}
	var links []string
	for n := 1; n <= 3; n++ {
		links = append(links, fmt.Sprintf(`{"change":"link","link":"link%[1]d","prefixes":["2001:db8:%[1]d::/64"]}`, n))
	}
	r.push(links...)
	return r
}

// plug makes an interface of the router, which gets a number that none had before.
func (r *routesRig) plug(name string) {
	r.router.Run("ip", "link", "add", name, "type", "veth", "peer", "name", name, "netns", r.ports.Namespace())
	r.ports.Run("ip", "link", "set", name, "up")
	r.up(name)
}

func (r *routesRig) up(name string) {
	r.router.Run("ip", "link", "set", name, "up")
	r.router.Run("ip", "address", "add", routesGateways[name]+"/64", "dev", name)
}

func (r *routesRig) start(flags ...string) {
	command := r.router.Start(r.node.Binary, slices.Concat(r.flags, flags)...)
	r.command = command
	r.t.Cleanup(func() {
		if r.t.Failed() && r.command == command {
			r.t.Logf("the command wrote:\n%s", command.Output())
		}
	})
}

// run runs the command to its end, and requires an exit status. With a wrapper, that program runs it.
func (r *routesRig) run(want int, wrapper []string, flags ...string) (stdout, stderr string) {
	r.t.Helper()
	args := slices.Concat(wrapper, []string{r.node.Binary}, r.flags, flags)
	cmd := exec.CommandContext(clitest.Deadline(r.t, 2*time.Minute), args[0], args[1:]...)
	var out, log strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &log
	if err := r.router.Do(cmd.Run); err != nil && !errors.As(err, new(*exec.ExitError)) || cmd.ProcessState.ExitCode() != want {
		r.t.Fatalf("routes %q: %v, want status %d\n%s%s", flags, err, want, &out, &log)
	}
	return out.String(), log.String()
}

func (r *routesRig) push(lines ...string) {
	r.t.Helper()
	r.node.push("kea", lines...)
}

func (n *nsNode) push(source string, lines ...string) {
	n.tb.Helper()
	n.Host.Run("sh", "-c", `printf '%s' "$3" | "$0" feed push --source "$2" --give-up 1m --cluster "$1"`, n.Binary, n.GRPC, source, strings.Join(lines, "\n"))
}

// customerPrefix is the prefix of the customer of a number.
func customerPrefix(n int) string { return fmt.Sprintf("2001:db8:%x::/48", 0x8000+n) }

// customerLease is a line for feed push: the customer is behind an interface, whose name is the Interface-Id, at fe80::peer.
func customerLease(n int, name string, peer, valid int) string {
	return fmt.Sprintf(`{"prefix":%q,"duid":"0003000102000000%04x","iaid":1,"valid":%d,"relays":[{"link":%q,"peer":"fe80::%x","interface_id":"%x"}]}`,
		customerPrefix(n), n, valid, routesGateways[name], peer, name)
}

func customerRelease(n int) string {
	return fmt.Sprintf(`{"change":"end","prefix":%q,"reason":"released"}`, customerPrefix(n))
}

// wanted computes the routes from the node's leases and the router's interfaces, by none of the command's code.
func (r *routesRig) wanted() routeTable {
	r.t.Helper()
	having := map[string][]string{} // names of interfaces, by address
	for line := range strings.Lines(r.router.Run("ip", "-6", "-o", "address", "show", "scope", "global", "up")) {
		f := strings.Fields(line)
		address, _, _ := strings.Cut(f[3], "/")
		having[address] = append(having[address], f[1])
	}
	var out string
	clitest.Until(r.t, clitest.Deadline(r.t, time.Minute), "the node lists its leases", func() bool {
		var err error
		out, err = r.node.Host.TryRun(r.node.Binary, "bindings", "--json", "--relay-data", "--cluster", r.node.GRPC)
		return err == nil
	})
	want := routeTable{}
	for line := range strings.Lines(out) {
		var lease struct {
			Prefix string
			Relays []struct {
				Link, Peer string
				Options    []struct{ Data string } // only the Interface-Id
			}
		}
		if err := json.Unmarshal([]byte(line), &lease); err != nil || len(lease.Relays) != 1 || len(lease.Relays[0].Options) != 1 {
			r.t.Fatalf("%s: %v", line, err)
		}
		relay := lease.Relays[0]
		for _, name := range having[relay.Link] {
			if len(having[relay.Link]) == 1 || hex.EncodeToString([]byte(name)) == relay.Options[0].Data {
				want[lease.Prefix] = relay.Peer + " " + name
			}
		}
	}
	return want
}

// table is what the kernel has of protocol 139.
func (r *routesRig) table() routeTable {
	r.t.Helper()
	var routes []struct{ Type, Dst, Gateway, Dev string }
	errtest.Must(r.t, json.Unmarshal([]byte(r.router.Run("ip", "-6", "-json", "route", "show", "proto", "139")), &routes))
	got := routeTable{}
	for _, route := range routes {
		if route.Type == "" {
			route.Type = route.Gateway + " " + route.Dev
		}
		got[route.Dst] += route.Type // two routes for one prefix equal no wanted one
	}
	return got
}

// await waits until the kernel has the routes that want returns, and returns them.
func (r *routesRig) await(what string, want func() routeTable) (table routeTable) {
	r.t.Helper()
	var diff string
	defer func() {
		if diff != "" {
			r.t.Logf("%s: routes (-want +got):\n%s", what, diff)
		}
	}()
	clitest.Until(r.t, clitest.Deadline(r.t, time.Minute), what, func() bool {
		table = want()
		diff = cmp.Diff(table, r.table())
		return diff == ""
	})
	return table
}

// require fails the test unless the kernel has these routes now.
func (r *routesRig) require(when string, want routeTable) {
	r.t.Helper()
	if diff := cmp.Diff(want, r.table()); diff != "" {
		r.t.Fatalf("%s: routes (-want +got):\n%s", when, diff)
	}
}

// routeMonitor is ip monitor on the router.
type routeMonitor struct {
	*netlab.Process
	t     *testing.T
	read  int // octets of its output
	marks int
}

func (r *routesRig) monitor() *routeMonitor {
	m := &routeMonitor{Process: r.router.Start("ip", "-6", "-rcvbuf", "8000000", "monitor", "route"), t: r.t}
	m.changes()
	return m
}

// changes returns, by prefix, what happened to routes of protocol 139 since the last call. A route of the test's own marks the end.
func (m *routeMonitor) changes() map[string][]string {
	m.t.Helper()
	m.marks++
	mark := fmt.Sprintf("2001:db8:ffff::%x", m.marks)
	var text string
	clitest.Until(m.t, clitest.Deadline(m.t, time.Minute), "ip monitor shows "+mark, func() (found bool) {
		m.Host.Run("ip", "route", "replace", mark, "dev", "lo")
		text, _, found = strings.Cut(m.Output()[m.read:], mark+" ")
		return found
	})
	m.read += len(text)
	changes := map[string][]string{}
	for line := range strings.Lines(text) {
		if strings.Contains(line, "No buffer space") {
			m.t.Fatalf("ip monitor has lost changes: %s", line)
		}
		if strings.Contains(line, " proto 139 ") {
			prefix := strings.Fields(strings.TrimPrefix(line, "Deleted "))[0]
			changes[prefix] = append(changes[prefix], line)
		}
	}
	return changes
}
