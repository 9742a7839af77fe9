package systemtest

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

const (
	aloneAddress4 = "198.51.100.7"
	aloneLease4   = `{"address":"` + aloneAddress4 + `","mac":"02:00:5e:00:53:01","valid":3600}`
)

// awaitPrinted runs a program on a host until it prints a text, whatever its exit status.
func awaitPrinted(t *testing.T, h *netlab.Host, want, program string, args ...string) {
	t.Helper()
	var out string
	defer func() {
		if !strings.Contains(out, want) {
			t.Log(out)
		}
	}()
	clitest.Until(t, clitest.Deadline(t, time.Minute), fmt.Sprintf("%q on %s prints %q", args, h.Name, want), func() bool {
		out, _ = h.TryRun(program, args...)
		return strings.Contains(out, want)
	})
}

// restartAlone kills all nodes, and starts one.
func (c *nsCluster) restartAlone(n *nsNode) {
	for _, n := range c.Nodes {
		n.Kill()
	}
	n.Start()
}

// TestReleasedRequestorsAndPartialAnswers: the programs of a release know a lease that a lone node has missed. None of them takes that node's
// answer as the lease's end.
func TestReleasedRequestorsAndPartialAnswers(t *testing.T) {
	t.Parallel()
	former := formerBinary(t, lastRelease)
	r := newRoutesRigOn(t, startNSCluster(t, 3, "leasequery.listen_ipv4=0.0.0.0:67", `requestors=[{name: lab, prefixes: ["2001:db8:547::/64", "192.0.2.0/24"]}]`), "")
	lone := r.Nodes[2]
	servers := "--server=" + r.node.Leasequery + "," + lone.Leasequery
	lone.push("kea4", aloneLease4)
	r.push(customerLease(1, "cust1", 1, 3600))
	awaitPrinted(t, r.router, customerPrefix(1), former, "query", customerPrefix(1), "--server", lone.Leasequery)
	lone.Kill()
	r.push(customerLease(2, "cust1", 2, 3600), customerLease(3, "cust2", 3, 3600)) // so one answer will be short, and one empty

	r.node.Binary, r.flags = former, append(r.flags, servers)
	r.start()
	routes := r.await("the router has all routes", func() routeTable {
		return routeTable{customerPrefix(1): "fe80::1 cust1", customerPrefix(2): "fe80::2 cust1", customerPrefix(3): "fe80::3 cust2"}
	})
	r.router.Start(lone.Binary, "dev", "--nodes=1", "--data-dir", filepath.Join(r.Lab.Dir(), "copy"))
	awaitPrinted(t, r.router, "leader", lone.Binary, "status", "--cluster=127.0.0.1")
	feeder := r.router.Start(former, "feed", "upstream", servers, "--link=2001:db8:1::/64", "--link=2001:db8:2::/64", "--every=1s", "--source=up", "--cluster=127.0.0.1")
	awaitCopy := func() {
		for prefix := range routes {
			awaitPrinted(t, r.router, prefix, lone.Binary, "bindings", "--cluster=127.0.0.1")
		}
	}
	awaitCopy()

	r.restartAlone(lone)
	awaitPrinted(t, r.router, customerPrefix(1), former, "query", "link-address", routesGateways["cust1"], "--partial", "--rounds=1", "--server", lone.Leasequery)
	const nothingFound = 3 // an exit status
	for _, query := range []string{
		"link-address 2001:db8:1::1", "link-address 2001:db8:1::1 --stream", "link-address 2001:db8:2::1", "address 2001:db8:8001::", "address 2001:db8:8002::", "all -4",
	} {
		server := lone.Leasequery
		if strings.HasSuffix(query, "-4") {
			server = lone.Host.Addr4.String()
		}
		out, err := r.router.TryRun(former, strings.Fields("query --rounds=1 --server "+server+" "+query)...)
		if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() == nothingFound || !strings.Contains(out, wording.PartialAnswer) {
			t.Errorf("query %s: %v, want a failure with the node's reason:\n%s", query, err, out)
		}
	}
	for _, link := range []string{"2001:db8:1::", "2001:db8:2::"} {
		warning := regexp.MustCompile("removing nothing.*" + link + ".*" + wording.PartialAnswer)
		clitest.Until(t, clitest.Deadline(t, 2*time.Minute), "feed upstream warns of the answer for "+link, func() bool { return warning.MatchString(feeder.Output()) })
	}
	awaitCopy()
	r.command.Stop(time.Minute)
	r.start() // it logs only the first of its failures
	clitest.Until(t, clitest.Deadline(t, time.Minute), "routes warns of the answer", func() bool { return strings.Contains(r.command.Output(), wording.PartialAnswer) })
	r.command.Stop(time.Minute)
	if _, log := r.run(1, nil, "--once"); !strings.Contains(log, wording.PartialAnswer) {
		t.Errorf("routes --once fails for another reason:\n%s", log)
	}
	r.require("after partial answers", routes)
}

// TestLoneNodeObeysTheStoredPolicy: only the log says that a relay is shut out. What is older allows it: a snapshot, or the node's file.
func TestLoneNodeObeysTheStoredPolicy(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for _, older := range []string{"snapshot", "first_policy"} {
		t.Run(older, func(t *testing.T) {
			t.Parallel()
			c := newNSCluster(t, 3, "leasequery.listen_ipv4=0.0.0.0:67", "requestors=[]")
			lone, kept, shut := c.Nodes[0], c.Lab.Host("kept"), c.Lab.Host("shut")
			policy := policyFile(t, fmt.Sprintf("relays: [{name: kept, addresses: ['%v', %v]}, {name: shut, addresses: ['%v', %v]}]\n", kept.Addr, kept.Addr4, shut.Addr, shut.Addr4))
			for _, n := range c.Nodes {
				n.configure(t, []string{"cluster.first_policy=" + policy})
				n.Start()
			}
			c.AwaitReady(t)
			awaitPrinted(t, kept, "shut", lone.Binary, "policy", "get", "--cluster", lone.GRPC)
			lone.push("kea4", aloneLease4)
			lone.push("kea", customerLease(1, "cust1", 1, 3600))
			if older == "snapshot" {
				kept.Run(lone.Binary, "snapshot", "save", filepath.Join(t.TempDir(), "saved"), "--cluster", lone.GRPC) // the node keeps it too
				lone.configure(t, []string{`cluster.first_policy=""`})
			}
			six, four := "query address 2001:db8:8001:: --server "+lone.Leasequery, "query mac 02:00:5e:00:53:01 --server "+lone.Host.Addr4.String()
			queries := map[string]string{six + " --partial": customerPrefix(1), six + " --udp": customerPrefix(1), four + " --tcp --stream": aloneAddress4, four: aloneAddress4}
			awaitLeases := func(h *netlab.Host) {
				for query, lease := range queries {
					awaitPrinted(t, h, lease, lone.Binary, strings.Fields(query)...)
				}
			}
			awaitLeases(shut)
			kept.Run(lone.Binary, "relays", "remove", "shut", "--timeout=1m", "--cluster", lone.GRPC)
			awaitPrinted(t, shut, dhcpv6.StatusNotAllowed.String(), lone.Binary, strings.Fields(six)...)

			c.restartAlone(lone)
			snapshots, err := filepath.Glob(filepath.Join(lone.DataDir, "snapshots", "*"))
			if errtest.Must(t, err); (len(snapshots) > 0) != (older == "snapshot") {
				t.Fatalf("the node's snapshots: %q", snapshots)
			}
			asked := map[*netlab.Process]string{}
			for range 2 { // while the node starts, and when it answers the other relay
				for query, lease := range queries {
					asked[shut.Start(lone.Binary, strings.Fields(query)...)] = lease
				}
				awaitLeases(kept)
			}
			for p, lease := range asked {
				if p.Err() == nil || strings.Contains(p.Output(), lease) {
					t.Errorf("the relay that is shut out got:\n%s", p.Output())
				}
			}
		})
	}
}
