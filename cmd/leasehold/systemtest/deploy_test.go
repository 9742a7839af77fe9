package systemtest

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// needs skips the test where a program is absent.
func needs(t testing.TB, program, debian string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if err != nil {
		t.Skipf("this test needs %s (Debian package %s)", program, debian)
	}
	return path
}

// deployWith runs leasehold deploy with the arguments and returns the folder that it wrote.
func deployWith(t testing.TB, dir string, args ...string) string {
	t.Helper()
	if status, _, stderr := clitest.Run(t, append(append([]string{"deploy"}, args...), "--out", dir)...); status != 0 {
		t.Fatalf("leasehold deploy %q: status %d\n%s", args, status, stderr)
	}
	return dir
}

// examples are the deployments that deploy/ shows, as the commands that make them.
var examples = map[string][]string{
	"keepalived": {"keepalived", "--node", "node1=2001:db8:547::1", "--node", "node2=2001:db8:547::2", "--node", "node3=2001:db8:547::3",
		"--address", "2001:db8:547::547/64"},
	"bird": {"bird", "--node", "node1=2001:db8:547::1", "--node", "node2=2001:db8:547::2", "--node", "node3=2001:db8:547::3",
		"--address", "2001:db8::547", "--peer", "2001:db8:547::fe=64500"},
}

// TestExamplesAreWhatIsWritten: deploy/*/example is what the command writes. UPDATE=1 writes it.
func TestExamplesAreWhatIsWritten(t *testing.T) {
	for kind, args := range examples {
		shown := filepath.Join("..", "..", "..", "deploy", kind, "example")
		if os.Getenv("UPDATE") != "" {
			deployWith(t, shown, args...)
		}
		if diff := cmp.Diff(texts(t, deployWith(t, t.TempDir(), args...)), texts(t, shown)); diff != "" {
			t.Errorf("%s is not what leasehold deploy writes (- written, + shown); UPDATE=1 go test -run %s:\n%s", shown, t.Name(), diff)
		}
	}
}

// TestTrackFileElsewhere: the unit lets its agent write the file that keepalived is told of.
func TestTrackFileElsewhere(t *testing.T) {
	dir := deployWith(t, t.TempDir(), append(slices.Clone(examples["keepalived"]), "--track-file", "/run/keepalived/leasehold")...)
	if unit := texts(t, dir)["node1/leasehold-ready.service"]; !strings.Contains(unit, "\nReadWritePaths=/run/keepalived\n") {
		t.Errorf("the agent cannot write /run/keepalived/leasehold:\n%s", unit)
	}
}

// texts are the files below a folder.
func texts(t *testing.T, dir string) map[string]string {
	t.Helper()
	out := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		name, _ := filepath.Rel(dir, path)
		out[name] = string(b)
		return err
	})
	errtest.Must(t, err)
	return out
}

// TestBirdTakesWhatIsWritten: bird itself checks the example.
func TestBirdTakesWhatIsWritten(t *testing.T) {
	bird := needs(t, "bird", "bird2")
	for _, node := range []string{"node1", "node2", "node3"} {
		file := filepath.Join("..", "..", "..", "deploy", "bird", "example", node, "bird.conf")
		if out, err := exec.Command(bird, "-p", "-c", file).CombinedOutput(); err != nil {
			t.Errorf("bird -p of %s: %v: %s", node, err, out)
		}
	}
}

// TestDeployIPv4: IPv4 alone and beside IPv6.
func TestDeployIPv4(t *testing.T) {
	bird := needs(t, "bird", "bird2")
	for _, six := range []bool{false, true} {
		nodes, anycast, virtual := []string{"--node=a=192.0.2.1", "--node=b=192.0.2.2"}, []string{"bird", "--address=203.0.113.67", "--peer=192.0.2.254=64500"}, []string{"keepalived", "--unicast", "--address=192.0.2.67/24"}
		if six {
			nodes = []string{"--node=a=192.0.2.1,2001:db8::1", "--node=b=2001:db8::2,192.0.2.2"}
			anycast, virtual = append(anycast, "--address=2001:db8:1::547", "--peer=2001:db8::fe=64500"), append(virtual, "--address=2001:db8::547/64")
		}
		dir := deployWith(t, deployWith(t, t.TempDir(), append(virtual, nodes...)...), append(anycast, nodes...)...)
		if out, err := exec.Command(bird, "-p", "-c", filepath.Join(dir, "a", "bird.conf")).CombinedOutput(); err != nil {
			t.Errorf("bird -p: %v: %s", err, out)
		}
		files := texts(t, dir)
		for _, x := range [][3]string{
			{"a/bird.conf", "local 192.0.2.1 as", "local 2001:db8::1 as"},
			{"a/leasehold-ready.service", `--listens 203.0.113.67; test $? -ne 3; then /usr/sbin/birdc enable leasehold_ipv4; fi &&`, "enable leasehold; fi &&"},
			{"a/leasehold-anycast.service", "replace 203.0.113.67/32", "replace 2001:db8:1::547/128"},
			{"a/keepalived.conf", "unicast_src_ip 192.0.2.1\n    unicast_peer {\n        192.0.2.2\n", "unicast_src_ip 2001:db8::1\n    unicast_peer {\n        2001:db8::2\n"},
			{"a/keepalived.conf", "        192.0.2.67/24\n    }", "fe80::"},
		} {
			if text := files[x[0]]; !strings.Contains(text, x[1]) || strings.Contains(text, x[2]) != six {
				t.Errorf("%s must have %q, and only with IPv6 (%t) %q:\n%s", x[0], x[1], six, x[2], text)
			}
		}
	}
}

func TestDeployRefuses(t *testing.T) {
	node := []string{"--node", "a=2001:db8::1", "--node", "b=2001:db8::2"}
	for _, tc := range []struct {
		args []string
		want string
	}{
		{[]string{"keepalived", "--address", "2001:db8::1/64"}, "is a node's"},
		{[]string{"keepalived", "--address", "192.0.2.1/24", "--unicast"}, "node a needs an IPv4 address"},
		{[]string{"keepalived", "--address", "224.0.0.1/24"}, "virtual address"},
		{[]string{"keepalived", "--address", "192.0.2.9/24", "--node", "c=192.0.2.1,192.0.2.2"}, "name=address"},
		{[]string{"bird", "--address", "192.0.2.9", "--peer", "2001:db8::fe=64500"}, "a router with an IPv4 address"},
		{[]string{"bird", "--address", "192.0.2.9", "--peer", "192.0.2.254=64500"}, "node a needs an IPv4 address"},
		{[]string{"keepalived", "--address", "2001:db8::9/64", "--router-id", "256"}, "router id"},
		{[]string{"keepalived", "--address", "2001:db8::9/64", "--advert", "5ms"}, "--advert 5ms"},
		{[]string{"keepalived", "--address", "2001:db8::9/64", "--interface", "eth0; }"}, "interface"},
		{[]string{"keepalived", "--address", "2001:db8::9/64", "--node", "a=2001:db8::3"}, "twice"},
		{[]string{"keepalived", "--address", "2001:db8::9/64", "--node", "../c=2001:db8::3"}, "node name"},
		{[]string{"keepalived", "--address", "2001:db8::9/64", "--node", "c=fe80::1%eth0"}, "address"},
		{[]string{"keepalived", "--address", "2001:db8::9/64", "--track-file", "x y"}, "track file"},
		{[]string{"bird", "--address", "2001:db8::9", "--peer", "2001:db8::fe"}, "address=AS"},
		{[]string{"bird", "--address", "2001:db8::9", "--peer", "2001:db8::fe=1.10"}, "address=AS"},
		{[]string{"bird", "--address", "2001:db8::9", "--peer", "2001:db8::1=64500"}, "router"},
		{[]string{"bird", "--address", "2001:db8::9", "--peer", "2001:db8::fe=64500", "--binary", "leasehold"}, "absolute"},
	} {
		out := filepath.Join(t.TempDir(), "out")
		args := slices.Concat([]string{"deploy"}, tc.args, node, []string{"--out", out})
		if status, _, stderr := clitest.Run(t, args...); status != 1 || !strings.Contains(stderr, tc.want) {
			t.Errorf("%q: status %d, want 1 and an error about %q\n%s", tc.args, status, tc.want, stderr)
		}
		if _, err := os.Stat(out); err == nil {
			t.Errorf("%q: something was written", tc.args)
		}
	}
}

// TestDeployAsksTheCluster: the nodes and their addresses are the cluster's own.
func TestDeployAsksTheCluster(t *testing.T) {
	c := startCluster(t, 1)
	status, _, stderr := clitest.Run(t, "deploy", "keepalived", "--cluster", strings.Join(c.GRPC(), ","), "--address", "2001:db8::9/64", "--out", t.TempDir())
	// A cluster on a laptop talks over loopback, which no virtual address goes with.
	if status != 1 || !strings.Contains(stderr, "node1 has the address 127.0.0.1") {
		t.Errorf("status %d, want 1 and an error that names the node and its address\n%s", status, stderr)
	}
}
