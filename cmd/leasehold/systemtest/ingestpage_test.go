package systemtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// unreachable tells whether the go command failed because no module proxy could be reached.
func unreachable(out string) bool {
	for _, s := range []string{"dial tcp", "no such host", "i/o timeout", "connection refused", "TLS handshake", "proxyconnect"} {
		if strings.Contains(out, s) {
			return true
		}
	}
	return false
}

// goCommand runs the go command in a folder, and skips the test when it needs a module that cannot be fetched.
// It builds as the program is built, so that what both need is compiled once.
func goCommand(t *testing.T, dir string, env []string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(clitest.Deadline(t, 10*time.Minute), "go", args...)
	cmd.Dir, cmd.Env = dir, append(append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-trimpath"), env...)
	var said strings.Builder // the first time also which modules it downloads
	cmd.Stderr = &said
	out, err := cmd.Output()
	switch {
	case err != nil && unreachable(said.String()+string(out)):
		t.Skipf("the module proxy cannot be reached:\n%s%s", &said, out)
	case err != nil:
		t.Fatalf("go %s: %v\n%s%s", strings.Join(args, " "), err, &said, out)
	}
	return string(out)
}

// TestIngestPageWorks runs the commands of docs/ingest.md as they stand there, with the nodes of a cluster in the place of its nodes. To build
// grpcurl takes minutes, with all of Envoy's interface, so `make faults` does it and `make test-all` does without.
func TestIngestPageWorks(t *testing.T) {
	t.Parallel()
	bin := t.TempDir()
	errtest.Must(t, os.Symlink(clitest.Binary(t), filepath.Join(bin, "leasehold")))
	if _, err := exec.LookPath("grpcurl"); err != nil {
		t.Skip("grpcurl is not installed; make faults builds it")
	}
	c := startCluster(t, 3)
	blocks := slices.Concat(clitest.CodeBlocks(t, "ingest.md", "sh"), clitest.CodeBlocks(t, recipesPage, "sh"),
		clitest.CodeBlocks(t, "../proto/ingest/v1/README.md", "sh"))
	if len(blocks) != 3 {
		t.Fatalf("%d blocks of commands", len(blocks))
	}
	var out string
	for _, b := range blocks {
		b = strings.NewReplacer("192.0.2.1:5470", c.Nodes[0].GRPC, "192.0.2.2:5470", c.Nodes[1].GRPC).Replace(b)
		cmd := exec.CommandContext(clitest.Deadline(t, time.Minute), "sh", "-e", "-c", b)
		cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
		got, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s\n%s", err, b, got)
		}
		out = string(got)
	}
	for _, want := range []string{"fixed32 iaid = 5;", `"maxBytesInFlight"`, `"sequence": "3"`} {
		if !strings.Contains(out, want) {
			t.Errorf("no %s in what grpcurl printed:\n%s", want, out)
		}
	}
	got := clitest.JSONLines(t, c.Nodes[2], "bindings")
	if len(got) != 2 || !strings.Contains(got[0], `"address":"2001:db8:1000::1"`) || !strings.Contains(got[1], `"prefix":"2001:db8:8000::/56"`) {
		t.Errorf("bindings: %q", got)
	}
	if status, text, _ := clitest.Run(t, "query", "remote-id", "32473:6f6c74", "--server", c.Nodes[2].LeasequeryTCP); status != 0 || !strings.Contains(text, "2001:db8:1000::1") {
		t.Errorf("by remote-id: status %d, %s", status, text)
	}
	routerFinds(t, c.Nodes[2], "2001:db8:1000::ff", "2001:db8:1000::1", "2001:db8:8000::/56")
	if links := clitest.JSONLines(t, c.Nodes[2], "links"); !strings.Contains(strings.Join(links, "\n"), "ipam/vlan7") {
		t.Errorf("links: %q", links)
	}
	if named := clitest.JSONLines(t, c.Nodes[2], "leases", "--link", "ipam/vlan7"); len(named) == 0 || !strings.Contains(named[0], "2001:db8:1000::1") {
		t.Errorf("by the link's name: %q", named)
	}
	if status, _, said := clitest.Run(t, "leases", "--link", "vlan8", "--cluster", c.Nodes[2].GRPC); status != 1 || !strings.Contains(said, "leasehold links") {
		t.Errorf("by an unknown name: status %d, %s", status, said)
	}
}

// manualRelayID is the relay-id of the router in the manual's examples.
const manualRelayID = "0003000102005e005309"

// routerFinds asks as a router does after its restart: by its relay-id, and by its link-address. Both answers must have the leases.
func routerFinds(t *testing.T, n *localcluster.Node, link string, leases ...string) {
	t.Helper()
	for by, value := range map[string]string{"relay-id": manualRelayID, "link-address": link} {
		_, out, said := clitest.Run(t, "query", by, value, "--server", n.LeasequeryTCP)
		for _, lease := range leases {
			if !slices.Contains(strings.Fields(out), lease) {
				t.Errorf("the answer by %s %s lacks %s:\n%s%s", by, value, lease, out, said)
			}
		}
	}
}

// TestRouterFindsPushedExamples: a router gets the leases that the manual says to push, also from a copy in another cluster.
func TestRouterFindsPushedExamples(t *testing.T) {
	t.Parallel()
	first, second := startCluster(t, 1).Nodes[0], startCluster(t, 1).Nodes[0]
	own := strings.NewReplacer("leasehold ", clitest.Binary(t)+" ", ",192.0.2.2:5470", "", "192.0.2.1:5470", first.GRPC, "192.0.2.2:5470", second.GRPC)
	run := func(script string) {
		t.Helper()
		cmd := exec.CommandContext(clitest.Deadline(t, time.Minute), "sh", "-ec", own.Replace(script))
		cmd.Dir = t.TempDir() // one of the recipes writes a file into its working directory
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s\n%s", err, script, out)
		}
	}
	ipv4, _, _ := strings.Cut(clitest.CodeBlocks(t, "ingest.md", "json")[0], `{"change":"end"`)
	run("echo '" + ipv4 + "' | leasehold feed push --source ipv4 --resync --cluster 192.0.2.1:5470")
	printsInTime(t, 0, "198.51.100.10", "bindings", "--ipv4", "--relay-id", manualRelayID, "--cluster", first.GRPC)
	for _, page := range []string{"isc-dhcpd.md", "ingest.md", recipesPage} {
		run(clitest.CodeBlocks(t, page, "sh")[0])
	}
	for _, n := range []*localcluster.Node{first, second} {
		routerFinds(t, n, "2001:db8:1000::ff", "2001:db8:100::/56", "2001:db8:1000::1", "2001:db8:8000::/56")
	}
}

// TestFeederExample wants what feed/README.md shows of deploy/examples/feeder to be as it is there, and runs it.
func TestFeederExample(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	source, err := os.ReadFile("../../../deploy/examples/feeder/main.go")
	errtest.Must(t, err)
	if blocks := clitest.CodeBlocks(t, "../feed/README.md", "go"); len(blocks) != 1 || !strings.Contains(string(source), blocks[0]) {
		t.Error("what feed/README.md shows is not in deploy/examples/feeder/main.go")
	}
	binary := filepath.Join(t.TempDir(), "feeder")
	goCommand(t, "../../../deploy/examples/feeder", nil, "build", "-o", binary, ".")
	c := startCluster(t, 1)
	out, err := exec.CommandContext(clitest.Deadline(t, time.Minute), binary, c.Nodes[0].GRPC).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "the lease is in the cluster") {
		t.Fatalf("%v\n%s", err, out)
	}
	if got := clitest.JSONLines(t, c.Nodes[0], "bindings", "--source", "example"); len(got) != 1 || !strings.Contains(got[0], `"address":"2001:db8:1000::1"`) {
		t.Errorf("bindings: %q", got)
	}
	routerFinds(t, c.Nodes[0], "2001:db8:1000::ff", "2001:db8:1000::1")
}

// TestCoredhcpExample builds, vets and tests deploy/examples/coredhcp, a module of its own, and lets its coredhcp feed a cluster. It is
// done in a copy, in which the go command may follow what this module requires.
func TestCoredhcpExample(t *testing.T) {
	slowtest.SkipUnlessLong(t, "coredhcp takes long to compile")
	t.Parallel()
	c := startCluster(t, 3)
	root, err := filepath.Abs("../../..")
	errtest.Must(t, err)
	dir := t.TempDir()
	errtest.Must(t, os.CopyFS(dir, os.DirFS(filepath.Join(root, "deploy/examples/coredhcp"))))
	env := []string{"LEASEHOLD_CLUSTER=" + strings.Join(c.GRPC(), ","), "GOFLAGS=-mod=mod -trimpath"}
	goCommand(t, dir, env, "mod", "edit", "-replace", "github.com/leasehold/leasehold="+root)
	goCommand(t, dir, env, "vet", "./...")
	out := goCommand(t, dir, env, "test", "-v", "./...")
	for _, test := range []string{"TestLeasesReachTheCluster", "TestLeasesReachTheClusterOverTLS"} {
		if !strings.Contains(out, "--- PASS: "+test+" (") {
			t.Errorf("coredhcp did not feed the cluster, %s:\n%s", test, out)
		}
	}
}
