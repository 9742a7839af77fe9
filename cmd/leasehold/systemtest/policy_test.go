package systemtest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// untilSaid runs a command at a cluster until it ends with the status and prints the text, and returns all that it printed. On a busy
// machine an election can make any one attempt fail.
func untilSaid(t *testing.T, c *localcluster.Cluster, wantStatus int, want string, args ...string) (said string) {
	t.Helper()
	defer func() {
		if t.Failed() {
			t.Logf("leasehold %q printed:\n%s", args, said)
		}
	}()
	clitest.Until(t, clitest.Deadline(t, time.Minute), fmt.Sprintf("leasehold %q prints %q", args, want), func() bool {
		status, out, errs := clitest.Run(t, append(args, "--cluster", strings.Join(c.GRPC(), ","))...)
		said = out + errs
		return status == wantStatus && strings.Contains(said, want)
	})
	return said
}

// moveStanzas moves the stanzas of the nodes' files into the cluster, as docs/policy.md says.
func moveStanzas(t *testing.T, c *localcluster.Cluster) {
	t.Helper()
	untilSaid(t, c, 0, "now delete requestors", "policy", "import")
	for _, n := range c.Nodes {
		if log := reconfigure(t, n, "", "requestors=[]"); !strings.Contains(log, "changed=[requestors]") {
			t.Fatalf("%s did not drop its stanzas:\n%s", n.Name, log)
		}
	}
}

// requireAllowed wants the first answer of each node that is no matter of timing to allow, or refuse, this machine.
func requireAllowed(t *testing.T, allowed bool, nodes ...*localcluster.Node) {
	t.Helper()
	ctx := clitest.Deadline(t, time.Minute)
	for _, n := range nodes {
		clitest.Until(t, ctx, n.Name+" answers", func() bool {
			err := askSample(ctx, n.LeasequeryTCP, nil)
			status, _ := errors.AsType[*requestor.StatusError](err)
			refused := status != nil && status.Status == dhcpv6.StatusNotAllowed
			if allowed && refused || !allowed && err == nil {
				t.Fatalf("%s: %v; want this machine to be allowed: %t", n.Name, err, allowed)
			}
			return err == nil || refused
		})
	}
}

func policyFile(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "policy.yaml")
	errtest.Must(t, os.WriteFile(file, []byte(text), 0o644))
	return file
}

func TestPolicyReachesEveryNode(t *testing.T) {
	t.Parallel()
	first := policyFile(t, "relays: [{name: bng-1, addresses: ['2001:db8::1']}]\n")
	c := startCluster(t, 3, "requestors=[]", "cluster.first_policy="+first)
	feedDev(t, c.GRPC()...)
	untilSaid(t, c, 0, "version: 1\nrelays:\n  - {name: bng-1,", "policy", "get")
	requireAllowed(t, false, c.Nodes...)

	away := c.Nodes[2]
	errtest.Must(t, away.Kill())
	untilSaid(t, c, 0, "has version 2", "relays", "add", "here", "::1")
	for _, n := range c.Nodes[:2] { // only a ready node must obey, and a node has died
		errtest.Must(t, n.AwaitReady(clitest.Deadline(t, time.Minute)))
		requireAllowed(t, true, n)
	}
	errtest.Must(t, away.Start())
	requireAllowed(t, true, away) // from its start on: it never says NotAllowed

	untilSaid(t, c, 1, `no relay called "there"`, "relays", "remove", "there")
	reconfigure(t, c.Nodes[0], "", everybody)
	untilSaid(t, c, 0, "only in the file of node1: requestor loopback", "status")
	without := policyFile(t, "version: 2\nrelays: [{name: bng-1, addresses: ['2001:db8::1']}]\n")
	untilSaid(t, c, 1, "- relay here: ::1\nshuts out ::1 (relay here) at node2\nshuts out ::1 (relay here) at node3\nnote: the file of node1 still lets ::1 ask, by its stanza loopback", "policy", "apply", without, "--dry-run")
	errtest.Must(t, c.AwaitReady(clitest.Deadline(t, time.Minute)))
	untilSaid(t, c, 0, "has version 3", "policy", "apply", without, "--force")
	requireAllowed(t, true, c.Nodes[0])
	ctx := clitest.Deadline(t, time.Minute)
	for _, n := range c.Nodes[1:] {
		errtest.Must(t, n.AwaitReady(ctx))
		requireAllowed(t, false, n)
	}
}

func TestApplyLosesNothing(t *testing.T) {
	t.Parallel()
	audit := filepath.Join(t.TempDir(), "audit.log")
	c := startCluster(t, 1, "requestors=[]", "audit.file="+audit)
	feedDev(t, c.GRPC()...)
	untilSaid(t, c, 0, "has version 1", "relays", "add", "here", "::1", "--relay-id", "00:03:00:01:02:00:5E:00:53:07")
	got := untilSaid(t, c, 0, "relay_id: 0003000102005e005307", "policy", "get")
	untilSaid(t, c, 0, "nothing to change", "policy", "apply", policyFile(t, got))

	statuses := make([]int, 2)
	var all sync.WaitGroup
	for i := range statuses {
		file := policyFile(t, got+fmt.Sprintf("  - {name: bng-%d, addresses: ['2001:db8::%d']}\n", i, i+1))
		all.Go(func() {
			statuses[i], _, _ = clitest.Run(t, "policy", "apply", file, "--cluster", c.Nodes[0].GRPC, "--timeout", "50s")
		})
	}
	all.Wait()
	winner := slices.Index(statuses, 0)
	if statuses[0]+statuses[1] != 1 {
		t.Fatalf("two operators applied at once, with the statuses %v; want one to be refused", statuses)
	}
	if got := untilSaid(t, c, 0, "version: 2\n", "policy", "get"); !strings.Contains(got, fmt.Sprint("bng-", winner)) {
		t.Errorf("the change that was accepted is lost:\n%s", got)
	}
	untilSaid(t, c, 1, "made from version 1, but the cluster has version 2, changed by ", "policy", "apply", policyFile(t, got))

	for i := range 4 { // adding needs no version, so all succeed
		all.Go(func() {
			if status, _, errs := clitest.Run(t, "relays", "add", fmt.Sprint("olt-", i), fmt.Sprintf("2001:db8:%d::/48", i+1), "--cluster", c.Nodes[0].GRPC, "--timeout", "50s"); status != 0 {
				t.Errorf("add olt-%d: %s", i, errs)
			}
		})
	}
	all.Wait()
	if got := untilSaid(t, c, 0, "version: 6\n", "policy", "get"); strings.Count(got, "olt-") != 4 {
		t.Errorf("four relays were added at once:\n%s", got)
	}

	ctx := clitest.Deadline(t, 5*time.Minute)
	conn, err := requestor.Dial(ctx, c.Nodes[0].LeasequeryTCP, requestor.Config{ClientID: cli.NewDUID()})
	errtest.Must(t, err)
	defer conn.Close()
	empty := policyFile(t, "version: 6\n")
	untilSaid(t, c, 1, "shuts out ::1 (relay here) at node1", "policy", "apply", empty, "--dry-run")
	untilSaid(t, c, 1, "this would shut out requestors that are in use: ::1", "policy", "apply", empty)
	requireAllowed(t, true, c.Nodes...)
	untilSaid(t, c, 0, "has version 7", "relays", "remove", "here")
	requireAllowed(t, false, c.Nodes...)
	clitest.Until(t, ctx, "the audit log has the change", func() bool {
		lines, _ := os.ReadFile(audit)
		return strings.Contains(string(lines), `"action":"change policy","on":"version 7: -relay here"`)
	})
}

func TestOneSlipShutsNobodyOut(t *testing.T) {
	s := newRelayScene(t, 1, "requestors=[]")
	s.push(0, 10, sceneLease(sceneRelay))
	const here, idle = "{name: here, addresses: ['::1'], relay_id: '" + sceneRelayID + "'}", "{name: idle, addresses: ['2001:db8::99']}"
	apply := func(status int, want, text string, flags ...string) {
		t.Helper()
		untilSaid(t, s.c, status, want, append([]string{"policy", "apply", policyFile(t, text)}, flags...)...)
	}
	apply(0, "has version 1", "relays: ["+here+", "+idle+"]")
	apply(1, "has no content", "# The cluster's policy\n", "--force")
	apply(1, "no relay could ask any more", "version: 1")
	apply(0, "- relay idle", "{version: 1, relays: ["+here+"]}", "--dry-run")
	apply(1, "here would lose 10 of its 10 IPv6 leases", "{version: 1, relays: ["+idle+"]}") // refused, although the relay "here" has never sent a query

	node := s.c.Nodes[0]
	clitest.Until(t, clitest.Deadline(t, time.Minute), "an answer over UDP", func() bool {
		status, _, _ := clitest.Run(t, "query", "client-id", "0003000102000000ffff", "--udp", "--server", node.LeasequeryUDP)
		return status == 3
	})
	apply(1, "in use: ::1 (relay here) at node1", "{version: 1, relays: ["+idle+"]}")
	errtest.Must(t, s.ask(0, sceneQuery))
	hiding := "{version: 1, relays: [" + here + "], requestors: [{prefixes: ['::1/128'], restricted: {links: ['3fff::/64']}}]}"
	apply(1, "would no longer see 10 leases, 10 of them its own", hiding)
	apply(0, "has version 2", hiding, "--force")
	s.says("has version 3", "policy", "rollback")

	cfg, _, err := config.Load(node.Config, nil)
	errtest.Must(t, err)
	memory := filepath.Join(cfg.DataDir, "answered.json")
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the node saves its requestors", func() bool {
		_, err := os.Stat(memory)
		return err == nil
	})
	errtest.Must(t, errors.Join(node.Kill(), node.Start()))
	apply(1, "in use: ::1 (relay here) at node1", "{version: 3, relays: ["+idle+"]}")
	errtest.Must(t, errors.Join(node.Kill(), os.Remove(memory), node.Start()))
	apply(1, "here would lose 10", "{version: 3, relays: ["+idle+"]}")
	apply(0, "leasehold policy rollback 3", "version: 3", "--force")
	requireAllowed(t, false, node)
	s.says("-relay here, -relay idle", "policy", "history")
	s.says("name: idle", "policy", "get", "3")
	untilSaid(t, s.c, 1, "it keeps 0 to 4", "policy", "rollback", "9")
	s.says("has version 5", "policy", "rollback")
	errtest.Must(t, s.ask(0, sceneQuery))
	untilSaid(t, s.c, 1, "in use", "policy", "rollback") // typed twice

	backup := filepath.Join(t.TempDir(), "backup")
	s.says("", "snapshot", "save", backup)
	errtest.Must(t, node.Kill())
	for _, args := range [][]string{{"recover"}, {"snapshot", "restore", backup, "--set", "data_dir=" + t.TempDir()}} {
		if _, out, errs := clitest.Run(t, append(args, "--config", node.Config)...); !strings.Contains(out, "policy: version 5, changed by ") {
			t.Errorf("%s does not name the policy that it keeps:\n%s%s", args, out, errs)
		}
	}
}
