package setup

import (
	"bytes"
	"context"
	"io/fs"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// initCluster runs `leasehold init` in a folder.
func initCluster(t *testing.T, dir, args string) string {
	t.Helper()
	out, said, err := inProcess(t, append(strings.Fields("init --out "+dir), strings.Fields(args)...)...)
	if err != nil {
		t.Fatalf("init %s: %v\n%s", args, err, said)
	}
	if n := strings.Count(out, "\n"); n > 15 {
		t.Errorf("init %s says %d lines:\n%s", args, n, out)
	}
	return out
}

// filesBelow reads all files of a folder.
func filesBelow(t *testing.T, dir string) map[string]string {
	t.Helper()
	out := map[string]string{}
	errtest.Must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		out[strings.TrimPrefix(path, dir+"/")] = string(b)
		if info, statErr := d.Info(); statErr != nil || (strings.HasSuffix(path, ".key") || strings.HasSuffix(path, ".keys")) && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s: others can read it: %v, %v", path, info.Mode(), statErr)
		}
		return err
	}))
	return out
}

// machines lists those below a folder that have a file, such as a node's configuration.
func machines(t *testing.T, dir, file string) []string {
	t.Helper()
	list, err := filepath.Glob(filepath.Join(dir, "*", file))
	errtest.Must(t, err)
	return list
}

// TestInitWritesWhatWorks: each machine has a configuration with nothing wrong, whose certificate has its role, and an operator all nodes.
func TestInitWritesWhatWorks(t *testing.T) {
	for _, tc := range []struct {
		args     string
		nodes    int
		founders int
		feeders  int
		says     string // something that is said of it
	}{
		{"node1=2001:db8::1 node2=2001:db8::2 node3=2001:db8::3 --kea kea1=2001:db8::10 --relays 2001:db8:ffff::/48", 3, 3, 1, "docs/kea.md"},
		{"a=192.0.2.1 b=[2001:db8::2] c=192.0.2.3 d=192.0.2.4 --relays 192.0.2.0/24,2001:db8::9 --name isp", 4, 3, 0, "4 nodes are no safer than 3"},
		{"n1.example.net n2.example.net node3=n3.example.net --isc-dhcp dhcp1 --kea pair/kea1,pair/kea2 --relays ::/0", 3, 3, 3, "in n1.example.net n2.example.net node3=n3.example.net "},
		{"alone=2001:db8::1 --kea kea1=2001:db8::1 --relays ::/0 --operator alice --operator bob", 1, 1, 1, "alice, bob"},
	} {
		t.Run(tc.args, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "cluster")
			if out := initCluster(t, dir, tc.args); !strings.Contains(out, tc.says) {
				t.Errorf("it does not say %q:\n%s", tc.says, out)
			}
			founders := 0
			nodes := machines(t, dir, "etc/leasehold/leasehold.yaml")
			for _, file := range nodes {
				c, warnings, err := config.Load(file, nil)
				if warnings = append(warnings, c.Certificates(time.Now())...); err != nil || len(warnings) > 0 {
					t.Fatalf("%v, warnings %v", err, warnings)
				}
				if c.Cluster.TLS.Mode != mtls.Required || c.Gossip.Keys == "" || len(c.Cluster.Join) != tc.nodes {
					t.Errorf("%s: %+v", file, c.Cluster)
				}
				if c.Cluster.BootstrapExpect == tc.founders {
					founders++
				}
				if shares := strings.Contains(tc.args, "kea1=2001:db8::1 "); c.UDP.Enabled == shares {
					t.Errorf("%s: UDP %v beside a DHCP server %v", file, c.UDP.Enabled, shares)
				}
			}
			if len(nodes) != tc.nodes || founders != tc.founders {
				t.Errorf("%d nodes, of which %d found the cluster", len(nodes), founders)
			}
			feeders := machines(t, dir, "etc/leasehold/feed.yaml")
			for _, file := range feeders {
				f, warnings, err := config.LoadFeeder(file, nil)
				if warnings = append(warnings, f.Certificates(time.Now())...); err != nil || len(warnings) > 0 {
					t.Fatalf("%v, warnings %v", err, warnings)
				}
				requireRole(t, f.TLS, mtls.Feeder, f.Sources[0].Name)
				if folder, _, _ := strings.Cut(strings.TrimPrefix(file, dir+"/"), "/"); f.Instance != folder {
					t.Errorf("%s: `leasehold sources` calls the agent %q", file, f.Instance)
				}
			}
			if len(feeders) != tc.feeders {
				t.Errorf("%d agents, want %d", len(feeders), tc.feeders)
			}
			for _, file := range machines(t, dir, ".config/leasehold/client.yaml") {
				c, err := config.LoadClient(file)
				if err != nil || len(c.Cluster) != tc.nodes {
					t.Errorf("%v, %v", c, err)
				}
				requireRole(t, c.TLS, mtls.Operator, "")
			}
		})
	}
}

// TestInitLeavesEtcOpen: `scp -r` may give the modes of the folders to a machine's own /etc, so they do not follow the desk's umask. Keys stay closed.
func TestInitLeavesEtcOpen(t *testing.T) {
	program := clitest.Binary(t)
	for _, umask := range []string{"077", "027"} {
		dir := filepath.Join(t.TempDir(), "cluster")
		c := exec.CommandContext(clitest.Deadline(t, time.Minute), "sh", "-c", `umask "$1" && exec "$0" init --out "$2" --relays ::/0 node1=2001:db8::1 --isc-dhcp dhcp1`,
			program, umask, dir)
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		filesBelow(t, dir) // looks at the keys
		for _, machine := range []string{"node1", "dhcp1"} {
			errtest.Must(t, filepath.WalkDir(filepath.Join(dir, machine, "etc"), func(path string, d fs.DirEntry, err error) error {
				if err != nil || !d.IsDir() {
					return err
				}
				info, err := d.Info()
				if err == nil && info.Mode().Perm() != 0o755 {
					t.Errorf("umask %s: %s is %v", umask, path, info.Mode())
				}
				return err
			}))
		}
	}
}

// TestInitTellsEachOperator: operators copy their own files, not those of the first.
func TestInitTellsEachOperator(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	dir := filepath.Join(t.TempDir(), "cluster")
	said := initCluster(t, dir, "node1=2001:db8::1 --relays ::/0 --operator alice --operator bob")
	for _, name := range []string{"alice", "bob"} {
		if want := "cp -r " + filepath.Join(dir, name, ".config/leasehold") + " ~/.config    # " + name + "\n"; strings.Count(said, want) != 1 {
			t.Errorf("want one line with %q:\n%s", want, said)
		}
	}
}

// TestInitSaysWhoIsLookedUp: a name without an address may be an oversight, and nothing else tells of it before the nodes run.
func TestInitSaysWhoIsLookedUp(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	for _, tc := range []struct{ args, want string }{
		{"m8 m9=192.0.2.9 m10 --relays ::/0", "m8, m10: no address was given, so all machines will look up the name by DNS. To give an address instead, delete the new files in " + dir + ", and run the same command again with m8=ADDRESS."},
		{"m11=192.0.2.11", ""},
		{"m12", "m12: no address was given, so all machines will look up the name by DNS. To give an address instead, write it into " + dir + "/cluster.yaml, delete " + dir + "/m12, and type leasehold init --out " + dir + "."},
	} {
		if said := initCluster(t, dir, tc.args); !strings.HasPrefix(said, tc.want) || tc.want == "" && strings.Contains(said, "DNS") {
			t.Errorf("init %s: want %q:\n%s", tc.args, tc.want, said)
		}
	}
}

// TestInitWarnsOnlyOfUnknownNames: a DNS server that is slow or broken has not said that a name is missing.
func TestInitWarnsOnlyOfUnknownNames(t *testing.T) {
	for name, tc := range map[string]struct {
		err  error
		want bool
	}{
		"found":      {nil, false},
		"not found":  {&net.DNSError{Err: "no such host", IsNotFound: true}, true},
		"no answer":  {&net.DNSError{Err: "i/o timeout", IsTimeout: true}, false},
		"SERVFAIL":   {&net.DNSError{Err: "server misbehaving", IsTemporary: true}, false},
		"not looked": {context.DeadlineExceeded, false},
	} {
		if got := isUnknownName(tc.err); got != tc.want {
			t.Errorf("%s: unknown %v, want %v", name, got, tc.want)
		}
	}
}

// requireRole sees what a certificate lets its holder do.
func requireRole(t *testing.T, i config.Identity, role mtls.Role, source string) {
	t.Helper()
	c, err := mtls.Load(i.Credentials())
	errtest.Must(t, err)
	if own, err := c.Own(); err != nil || own.Role != role || source != "" && !own.MayFeed(source) {
		t.Errorf("%s: %+v, %v, want %s of %s", i.Certificate, own, err, role, source)
	}
}

// TestInitAddsMachines: a second run writes what is new, and leaves everything else.
func TestInitAddsMachines(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	const first = "node1=2001:db8::1 node2=2001:db8::2 node3=2001:db8::3 --relays 2001:db8:ffff::/48"
	initCluster(t, dir, first)
	before := filesBelow(t, dir)
	for _, again := range []string{first, ""} {
		initCluster(t, dir, again)
		if diff := cmp.Diff(before, filesBelow(t, dir)); diff != "" {
			t.Errorf("the same again changes (-before +after):\n%s", diff)
		}
	}
	said := initCluster(t, dir, first+" node4=2001:db8::4 node5=2001:db8::5")
	if strings.Contains(said, "survive") {
		t.Errorf("five nodes are no good number:\n%s", said)
	}
	initCluster(t, dir, "--kea kea1=2001:db8::1 --operator alice")
	after := filesBelow(t, dir)
	const client = "operator/.config/leasehold/client.yaml"
	before[client] = after[client] // has the new nodes
	for file, text := range before {
		if after[file] != text && file != "cluster.yaml" {
			t.Errorf("%s has changed", file)
		}
	}
	c, _, err := config.Load(filepath.Join(dir, "node5/etc/leasehold/leasehold.yaml"), nil)
	if err != nil || c.Cluster.BootstrapExpect != 0 || len(c.Cluster.Join) != 5 {
		t.Errorf("a node that joins: %+v, %v", c.Cluster, err)
	}
	for _, file := range []string{"kea1/etc/leasehold/feed.yaml", "alice/.config/leasehold/client.yaml"} {
		if after[file] == "" {
			t.Errorf("no %s among %q", file, slices.Sorted(maps.Keys(after)))
		}
	}

	// What went wrong in the middle is finished by the same command.
	errtest.Must(t, os.RemoveAll(filepath.Join(dir, "node2")))
	errtest.Must(t, os.Remove(filepath.Join(dir, "cluster.yaml")))
	initCluster(t, dir, first)
	if diff := cmp.Diff(before, filesBelow(t, dir), cmpOnly(before)); diff != "" {
		t.Errorf("finished, and different (-before +after):\n%s", diff)
	}

	// The copy command names only machines that got new files.
	errtest.Must(t, os.RemoveAll(filepath.Join(dir, "node2")))
	if said := initCluster(t, dir, ""); !strings.Contains(said, "for m in node2=2001:db8::2; do") {
		t.Errorf("other machines would get their files again:\n%s", said)
	}
}

// TestInitTellsOperatorsOfNewNodes: their client.yaml gets them, unless somebody has changed the list, and they read the new line.
func TestInitTellsOperatorsOfNewNodes(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	dir := filepath.Join(t.TempDir(), "cluster")
	initCluster(t, dir, "node1=2001:db8::1 --relays ::/0 --operator alice,bob,carol")
	file := func(name string) string { return filepath.Join(dir, name, ".config/leasehold/client.yaml") }
	bobs, err := os.ReadFile(file("bob"))
	errtest.Must(t, err)
	errtest.Must(t, os.WriteFile(file("bob"), bytes.Replace(bobs, []byte("cluster: ["), []byte("cluster: [mine.example.net, "), 1), 0o600))
	errtest.Must(t, os.RemoveAll(filepath.Join(dir, "carol")))
	said := initCluster(t, dir, "node2=2001:db8::2 node3=2001:db8::3")
	for name, want := range map[string]int{"alice": 3, "bob": 2} {
		if c, err := config.LoadClient(file(name)); err != nil || len(c.Cluster) != want {
			t.Errorf("the commands of %s find %v, %v; want %d nodes", name, c.Cluster, err, want)
		}
	}
	if !strings.Contains(said, "client.yaml of alice:\n"+`  cluster: ["2001:db8::1", "2001:db8::2", "2001:db8::3"]`) || strings.Contains(said, " cp ") {
		t.Errorf("want the new line for alice, and no copy of her file:\n%s", said)
	}
	if said := initCluster(t, dir, "--kea kea1=2001:db8::10"); strings.Contains(said, "alice") {
		t.Errorf("nothing of alice is new:\n%s", said)
	}
}

// cmpOnly compares maps by the keys of one.
func cmpOnly(keys map[string]string) cmp.Option {
	return cmp.FilterPath(func(p cmp.Path) bool {
		i, ok := p.Last().(cmp.MapIndex)
		if !ok {
			return false
		}
		_, counts := keys[i.Key().String()]
		return !counts
	}, cmp.Ignore())
}

// TestInitRefuses: bad input is told by name, and nothing is written.
func TestInitRefuses(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	refuse := func(args, want string) {
		t.Helper()
		_, _, err := inProcess(t, append(strings.Fields("init --out "+dir), strings.Fields(args)...)...)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("init %s: %v, want %q", args, err, want)
		}
	}
	const relays = " --relays ::/0"
	refuse("", "name each node")
	refuse("node5=2001:db8::5", "there is no `"+dir+"` folder here; to add a machine to a cluster, go to the folder of the first init; for a new cluster give --relays ")
	refuse("node1=2001:db8::1 --relays 2001:db8::1/48", "did you mean 2001:db8::/48?")
	refuse("node1=2001:db8::1 --relays bng", `--relays "bng"`)
	refuse("--non-voter far=2001:db8::1"+relays, "a node with a vote")
	refuse("2001:db8::1"+relays, "node1=2001:db8::1")
	refuse("node1=2001:db8::g"+relays, "2001:db8::g")
	refuse("node1=192.0.2.300"+relays, "192.0.2.300")
	refuse("node1=192.0.2.1:5470"+relays, "192.0.2.1:5470")
	refuse("node1=::"+relays, "cannot reach it at ::")
	refuse("node1=fe80::1"+relays, "cannot reach it at fe80::1")
	refuse("../node1=2001:db8::1"+relays, `"../node1"`)
	refuse("node1=2001:db8::1 node2=2001:db8::1"+relays, "node1 and node2 have the same address")
	refuse("node1=2001:db8::1 node1=2001:db8::2"+relays, "node node1=2001:db8::1 already")
	refuse("node1=2001:db8::1 --kea node1=2001:db8::1"+relays, "node node1=2001:db8::1 already")
	refuse("cluster-tls=2001:db8::1"+relays, "cluster-tls")
	refuse("node1=2001:db8::1 --operator a/b"+relays, `"a/b"`)
	refuse("node1=2001:db8::1 --kea /kea1"+relays, `--kea "/kea1"`)
	if _, err := os.Stat(dir); err == nil {
		t.Errorf("something was written: %v", filesBelow(t, dir))
	}
	initCluster(t, dir, "node1=2001:db8::1"+relays)
	before := filesBelow(t, dir)
	refuse("node1=2001:db8::9", "node node1=2001:db8::1 already; to change it, edit "+dir+"/cluster.yaml, delete "+dir+"/node1, and run leasehold init again")
	refuse("node2=2001:db8::2 --name isp", "the cluster is called leasehold")
	refuse("node2=2001:db8::2 --relays 2001:db8::/48", "leasehold relays add")
	refuse("--non-voter node1=2001:db8::1", "node node1=2001:db8::1 already")
	refuse("--reader operator", "--operator operator already")
	refuse("--reader ../r", `"../r"`)
	if diff := cmp.Diff(before, filesBelow(t, dir)); diff != "" {
		t.Errorf("(-before +after):\n%s", diff)
	}
}
