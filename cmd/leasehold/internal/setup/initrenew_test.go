package setup

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// follow runs the commands that `leasehold init` has printed for copying. A machine is the folder of its address in home.
func follow(t *testing.T, home, said string) {
	t.Helper()
	script := `scp() { to=${*: -1}; to=${to#root@[}; to=$HOME/${to/]:/}; mkdir -p "$to"; cp "${@:1:$#-1}" "$to"; }; cd; touch leasehold_1_amd64.deb` + "\n" +
		strings.Join(regexp.MustCompile(`(?m)^  (for|mkdir|cp) .*$`).FindAllString(said, -1), "\n")
	c := exec.CommandContext(clitest.Deadline(t, time.Minute), "bash", "-euc", script)
	c.Env = append(os.Environ(), "HOME="+home)
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%s\n%v: %s", script, err, out)
	}
}

// TestInitUndoesNoChange: who types what later runs print keeps what was changed on the machines, and gets the renewed keys.
func TestInitUndoesNoChange(t *testing.T) {
	home, dir := t.TempDir(), filepath.Join(t.TempDir(), "cluster")
	t.Setenv("HOME", home)
	const first = "node1=192.0.2.1 --isc-dhcp dhcp1=192.0.2.10 --relays ::/0"
	follow(t, home, initCluster(t, dir, first))
	changed := []string{"192.0.2.1/etc/leasehold/leasehold.yaml", "192.0.2.10/etc/leasehold/feed.yaml",
		"192.0.2.10/etc/systemd/system/leasehold-feed.service.d/user.conf", ".config/leasehold/client.yaml"}
	for _, file := range changed {
		errtest.Must(t, os.WriteFile(filepath.Join(home, file), []byte("mine"), 0o600))
	}
	stay := func(when string) {
		t.Helper()
		now := filesBelow(t, home)
		for _, file := range changed {
			if now[file] != "mine" {
				t.Fatalf("%s: %s is replaced", when, file)
			}
		}
	}
	for _, args := range []string{"", first, first + " node2=192.0.2.2", "node3=192.0.2.3"} {
		follow(t, home, initCluster(t, dir, args))
		stay("init " + args)
	}

	before := filesBelow(t, dir)
	for _, holder := range []string{"node node1", "feeder dhcp1", "operator operator"} {
		_, _, err := inProcess(t, append(strings.Fields("tls "+holder), "--renew", "--dir", filepath.Join(dir, "cluster-tls"))...)
		errtest.Must(t, err)
	}
	said := initCluster(t, dir, "")
	follow(t, home, said)
	stay("renewal")
	there, here := filesBelow(t, home), filesBelow(t, dir)
	for name, folder := range map[string]string{"node1": "192.0.2.1/etc/leasehold/cluster-tls/", "dhcp1": "192.0.2.10/etc/leasehold/feed-tls/", "operator": ".config/leasehold/"} {
		if key := name + ".key"; there[folder+key] != here["cluster-tls/"+key] || there[folder+key] == before["cluster-tls/"+key] {
			t.Errorf("%s has not got the new key", name)
		}
		if !regexp.MustCompile(`tls revoke --before .*cluster-tls/` + name + `\.pem`).MatchString(said) {
			t.Errorf("it does not say how to end the former certificate of %s:\n%s", name, said)
		}
	}

	initCluster(t, dir, "") // and people copy etc, as on the first day
	for file := range filesBelow(t, dir) {
		if regexp.MustCompile(`^(node1|dhcp1)/etc/`).MatchString(file) && !strings.Contains(file, "-tls/") {
			t.Errorf("a copy of etc would replace %s", file)
		}
	}

	errtest.Must(t, os.RemoveAll(filepath.Join(dir, "node1"))) // its machine is replaced
	errtest.Must(t, os.RemoveAll(filepath.Join(home, "192.0.2.1")))
	follow(t, home, initCluster(t, dir, ""))
	if _, _, err := config.Load(filepath.Join(home, changed[0]), nil); err != nil {
		t.Errorf("the new machine: %v", err)
	}
}

// TestInitKeepsRelaysInTheFilesOfAnOlderCluster: its policy is empty, so a new node without the stanza would answer nobody.
func TestInitKeepsRelaysInTheFilesOfAnOlderCluster(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	require := func(node string, inPolicy bool) {
		t.Helper()
		c, _, err := config.Load(filepath.Join(dir, node, "etc/leasehold/leasehold.yaml"), nil)
		if err != nil || (c.Cluster.FirstPolicy != "") != inPolicy || (len(c.Requestors) == 0) != inPolicy {
			t.Errorf("%s has the policy %q and the stanzas %v, %v", node, c.Cluster.FirstPolicy, c.Requestors, err)
		}
	}
	initCluster(t, dir, "node1=2001:db8::1 --relays 2001:db8:ffff::/48,2001:db8:ffff::/48")
	require("node1", true)
	older := strings.Replace(filesBelow(t, dir)["cluster.yaml"], "relays_in_policy: true\n", "", 1)
	errtest.Must(t, os.WriteFile(filepath.Join(dir, "cluster.yaml"), []byte(older), 0o600))
	if said := initCluster(t, dir, "node2=2001:db8::2"); !strings.Contains(said, "leasehold policy import") {
		t.Errorf("it does not say how to move the relays:\n%s", said)
	}
	require("node2", false)

	imported := strings.Replace(filesBelow(t, dir)["cluster.yaml"], "relays_in_policy: false\n", "", 1) + "relays_in_policy: true\n"
	errtest.Must(t, os.WriteFile(filepath.Join(dir, "cluster.yaml"), []byte(imported), 0o600))
	if said := initCluster(t, dir, "--ipv4"); strings.Contains(said, "has all files") || !strings.Contains(said, "On node1, node2, ") {
		t.Errorf("after the import, a running node counts as new:\n%s", said)
	}
}

func TestInitGivesAReplacementANewKey(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	initCluster(t, dir, "node1=2001:db8::1 node2=2001:db8::2 --relays 2001:db8:ffff::/48")
	before := filesBelow(t, dir)
	errtest.Must(t, os.RemoveAll(filepath.Join(dir, "node2")))
	initCluster(t, dir, "")
	for node, isNew := range map[string]bool{"node1": false, "node2": true} {
		key := node + "/etc/leasehold/cluster-tls/" + node + ".key"
		if now := filesBelow(t, dir)[key]; now == "" || (now != before[key]) != isNew {
			t.Errorf("%s is missing, or want it to be new: %t", key, isNew)
		}
	}
}

// TestInitWritesForNonVotersAndReaders: a node without a vote founds nothing, and Prometheus can reach all nodes.
func TestInitWritesForNonVotersAndReaders(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	t.Setenv("HOME", t.TempDir())
	initCluster(t, dir, "--non-voter far1=2001:db8::f1,far2=2001:db8::f2 node1=2001:db8::1 --relays ::/0 --reader prom --support desk")
	desk := filepath.Join(dir, "desk", ".config", "leasehold")
	requireRole(t, config.Identity{Certificate: filepath.Join(desk, "desk.pem"), Key: filepath.Join(desk, "desk.key"), CA: filepath.Join(desk, "cluster-ca.pem")}, mtls.Support, "")
	for name, expect := range map[string]int{"node1": 1, "far1": 0, "far2": 0} {
		c, warnings, err := config.Load(filepath.Join(dir, name, "etc/leasehold/leasehold.yaml"), nil)
		if err != nil || len(warnings) > 0 || c.Cluster.BootstrapExpect != expect || c.Cluster.NonVoter != (expect == 0) || c.HTTP.Listen != "[::]:5473" {
			t.Errorf("%s: %+v, %+v, %v, %v", name, c.Cluster, c.HTTP, warnings, err)
		}
	}
	file := func(name string) string { return filepath.Join(dir, "prom", name) }
	requireRole(t, config.Identity{Certificate: file("prom.pem"), Key: file("prom.key"), CA: file("cluster-ca.pem")}, mtls.Reader, "")
	if said := initCluster(t, dir, "--non-voter far3=2001:db8::f3"); strings.Contains(said, "no safer") || !strings.Contains(said, "new targets") {
		t.Errorf("a fourth node without a vote:\n%s", said)
	}
	if job := filesBelow(t, dir)["prom/scrape.yaml"]; strings.Count(job, "]:5473") != 4 {
		t.Errorf("want four targets:\n%s", job)
	}
	initCluster(t, dir, "--kea kea1=2001:db8::10")
	if files := filesBelow(t, dir); !strings.Contains(files["prom/scrape.yaml"], "[2001:db8::10]:5474") || !strings.Contains(files["kea1/etc/leasehold/feed.yaml"], "[::]:5474") {
		t.Errorf("Prometheus does not reach the agent:\n%s", files["prom/scrape.yaml"])
	}
	if said := initCluster(t, dir, "--reader second"); !strings.Contains(said, "On node1, far1, far2, far3, ") || !strings.Contains(said, "On kea1, ") {
		t.Errorf("it does not say what running nodes need:\n%s", said)
	}
}
