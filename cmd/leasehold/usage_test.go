package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestWrongArgumentsTellTheUsage: whoever calls a command wrongly is told how it is called.
func TestWrongArgumentsTellTheUsage(t *testing.T) {
	for _, args := range [][]string{
		{"remove"}, {"config", "check"}, {"status", "surplus"}, {"query", "--no-such-flag"}, {"feed", "kea"}, {"feed", "kea", "--source", "kea-a"},
		{"feed", "kea", "--source", "kea-a", "--leases", "/x", "--push-early"}, {"feed", "upstream", "--source", "cpnr", "--server", "[::1]:547"},
		{"feed", "push", "--source", "ipam", "--links"},
	} {
		root := newRoot("test")
		root.SetArgs(args)
		root.SetOut(io.Discard)
		if err := root.Execute(); err == nil || !strings.Contains(err.Error(), "\nusage: leasehold "+args[0]) {
			t.Errorf("%q: error %v, want one with the usage", args, err)
		}
	}
}

// TestFlagsMayStandBeforeTheCommand: with a value or without one.
func TestFlagsMayStandBeforeTheCommand(t *testing.T) {
	at := (&clitest.StatusServer{Leader: "node1"}).Start(t)
	run := func(args string) (string, error) {
		var out strings.Builder
		root := newRoot("test")
		allowSwitchesFirst(root)
		root.SetArgs(strings.Fields(args))
		root.SetOut(&out)
		err := root.ExecuteContext(t.Context())
		return out.String(), err
	}
	for args, want := range map[string]string{
		"--json status --cluster " + at: `"leader"`, "--cluster " + at + " --json status": `"leader"`, "--cluster " + at + " status": "node1", "--cluster=" + at + " --json=true status": `"leader"`,
	} {
		if out, err := run(args); err != nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v\n%s", args, err, out)
		}
	}
	for args, want := range map[string]string{"--json": "a command is missing", "--json stauts": `unknown command "stauts"`, "--udp status": "unknown flag: --udp", "--no-such status": "--no-such"} {
		if _, err := run(args); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
	root := newRoot("test")
	allowSwitchesFirst(root)
	for _, args := range []string{"--udp query 2001:db8::1", "--once feed kea"} {
		if c, rest, err := root.Find(strings.Fields(args)); err != nil || !c.Runnable() || rest[0] != strings.Fields(args)[0] {
			t.Errorf("%s: is %s with %q, %v", args, c.CommandPath(), rest, err)
		}
	}
}

// TestMisspeltCommandIsNamed: what is wrong is the command, not the flags that it would have.
func TestMisspeltCommandIsNamed(t *testing.T) {
	root := newRoot("test")
	root.SetArgs([]string{"feed", "keas", "--source", "kea-a"})
	root.SetOut(io.Discard)
	if err := root.Execute(); err == nil || !strings.Contains(err.Error(), `unknown command "keas"`) {
		t.Errorf("error %v, want one that names the command", err)
	}
}

// TestFileWithoutFlagIsExplained: who gives a file as an argument to a feed reads where it goes.
func TestFileWithoutFlagIsExplained(t *testing.T) {
	for args, want := range map[string]string{
		"feed kea leases.csv --source k": "after --leases", "feed isc-dhcp f --source i": "after --leases", "feed dnsmasq f --source d": "after --leases",
		"feed upstream ::1 --source u": "after --server", "feed push f --source p": "--source NAME < FILE", "feed isc": "isc-dhcp",
	} {
		root := newRoot("test")
		root.SetArgs(strings.Fields(args))
		root.SetOut(io.Discard)
		if err := root.Execute(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want one with %q", args, err, want)
		}
	}
}

// TestFeedOnceGivesUpByDefault: a command that a timer runs ends before its next turn, without a flag.
func TestFeedOnceGivesUpByDefault(t *testing.T) {
	c, _, err := newRoot("test").Find([]string{"feed", "kea"})
	errtest.Must(t, err)
	if patience, err := c.Flags().GetDuration("give-up"); err != nil || patience <= 0 || patience > 5*time.Minute {
		t.Errorf("without --give-up it tries for %v, %v", patience, err)
	}
}

// TestSlowNodes: who sets a short time is told which node did not keep it, and one that gives no connection does not use up the next one's.
func TestSlowNodes(t *testing.T) {
	slowtest.Skip(t)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	defer silent.Close()
	hanging := (&clitest.StatusServer{Hang: true}).Start(t)
	member := (&clitest.StatusServer{Leader: "node2"}).Start(t)
	ask := func(nodes ...string) (string, error) {
		out, _, err := inProcess(t, "status", "--timeout", "2s", "--cluster", strings.Join(nodes, ","))
		return out, err
	}
	if out, err := ask(silent.Addr().String(), member); err != nil || !strings.Contains(out, "node2") {
		t.Errorf("behind a silent one: %v, %s", err, out)
	}
	if _, err := ask(hanging, member); err == nil || err.Error() != "node "+hanging+": no answer within 2s (--timeout)" {
		t.Errorf("error %v", err)
	}
}

// TestWrongAddressOfANode: what is wrong with an address is said of that address.
func TestWrongAddressOfANode(t *testing.T) {
	other := httptest.NewServer(http.NotFoundHandler()) // as a node's own http.listen
	defer other.Close()
	silent, err := net.Dial("tcp", other.Listener.Addr().String()) // at its own end nobody listens, and nobody else can
	errtest.Must(t, err)
	defer silent.Close()
	for address, want := range map[string]string{"node1:grpc!": "is not a number", other.Listener.Addr().String(): "is it a node's grpc.listen, normally port 5470?",
		silent.LocalAddr().String(): "connection refused: is it a node's grpc.listen, normally port 5470?"} {
		_, said, err := inProcess(t, "status", "--cluster", address)
		if err == nil || !strings.Contains(err.Error(), address) || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %s with %s\n%s", err, address, want, said)
		}
	}
}

// TestHelpListsCommandsInGroups: what is used most stands first, nothing stands apart, and which nodes are asked is said once, for all.
func TestHelpListsCommandsInGroups(t *testing.T) {
	help, _, err := inProcess(t, "--help")
	errtest.Must(t, err)
	at := 0
	for _, want := range []string{
		"Look at a cluster:\n  status ", "Run nodes, and feed them:\n  server ", "\n  feed ", "Try it on this machine:\n  demo ", "Change a cluster, save it, rescue it:\n", "More:\n", "leasehold connecting",
	} {
		next := strings.Index(help[at:], want)
		if next < 0 {
			t.Fatalf("--help does not say %q behind what comes before it:\n%s", want, help)
		}
		at += next
	}
	if strings.Contains(help, "Additional Commands") {
		t.Errorf("a command is in no group:\n%s", help)
	}
	if help, _, err = inProcess(t, "help", "connecting"); err != nil || !strings.Contains(help, cli.WhichNodes) ||
		!strings.Contains(help, "\nBut query and watch ask as relays do: the node of this machine, or the servers that --server names.") {
		t.Errorf("%v: %s", err, help)
	}
	if help, _, err = inProcess(t, "status", "--help"); err != nil || strings.Contains(help, cli.WhichNodes) || !strings.Contains(help, "leasehold help connecting") {
		t.Errorf("%v: %s", err, help)
	}
}

// commandsWith lists the commands that have a flag.
func commandsWith(c *cobra.Command, flag string) (out []*cobra.Command) {
	if c.Flags().Lookup(flag) != nil {
		out = append(out, c)
	}
	for _, sub := range c.Commands() {
		out = append(out, commandsWith(sub, flag)...)
	}
	return out
}

// TestPortCanBeLeftOut: every command that takes nodes adds the usual port of their gRPC.
func TestPortCanBeLeftOut(t *testing.T) {
	commands := slices.DeleteFunc(commandsWith(newRoot("test"), "cluster"), func(c *cobra.Command) bool {
		return c.Name() == "cluster-ca" // there it is the name of a cluster
	})
	for _, c := range commands {
		if err := c.Flags().Set("cluster", "192.0.2.1,[2001:db8::1], node3"); err != nil {
			t.Errorf("%s: %v", c.CommandPath(), err)
		}
		if got, want := c.Flags().Lookup("cluster").Value.String(), "192.0.2.1:5470,[2001:db8::1]:5470,node3:5470"; got != want {
			t.Errorf("%s asks %s, want %s", c.CommandPath(), got, want)
		}
	}
	if len(commands) < 15 {
		t.Errorf("only %d commands have --cluster", len(commands))
	}
}

// TestFeedOnce: the commands that follow one lease file can also read it once, and end with what keeps them from it. They say why no lease was removed,
// and nobody misses them.
func TestFeedOnce(t *testing.T) {
	server := &clitest.IngestServer{}
	node := server.Start(t)
	for args, want := range map[string]string{
		"isc-dhcp --leases ../../feed/iscdhcp/testdata/dhcpd6.leases":                     "does not prove that they have ended",
		"dnsmasq --leases ../../feed/dnsmasq/testdata/dnsmasq.leases":                     "and those of refused records, were not removed",
		"dnsmasq --leases ../../feed/dnsmasq/testdata/dnsmasq.leases --state absent":      "read state file",
		"isc-dhcp --leases absent":                                                        "no such file",
		"isc-dhcp --leases ../../feed/iscdhcp/testdata/dhcpd6.leases --dhcpd-config /etc": "is a directory",
		"dnsmasq --leases absent --socket /s":                                             "without --socket",
	} {
		out, _, err := inProcess(t, append(strings.Fields("feed "+args), "--once", "--quiet", "--source", "a", "--cluster", node)...)
		if said := fmt.Sprint(out, err); !strings.Contains(said, want) || (err == nil) != (out != "") {
			t.Errorf("%s: %s, want %q", args, said, want)
		}
	}
	if server.Agents.Load() != 0 {
		t.Error("the cluster would miss the commands when they have ended")
	}
}

// TestBindingsNamesTheFlagOfAValue: a value alone is what `leasehold query` takes.
func TestBindingsNamesTheFlagOfAValue(t *testing.T) {
	for value, want := range map[string]string{
		"2001:db8:1::1001": "bindings --address 2001:db8:1::1001\n", "00:03:00:01:02:00:00:00:00:01": "bindings --client-id 00:03:00:01:02:00:00:00:00:01\n",
		"2001:db8:1::/64": "bindings --link 2001:db8:1::\n", "kea-a": "takes only flags\n",
	} {
		if _, _, err := inProcess(t, "bindings", value); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}
