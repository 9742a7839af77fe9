package setup

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestInitKeepsAnotherClustersOperator: who begins a second cluster reads that it is new, and the printed command does not replace the first one's key unasked.
func TestInitKeepsAnotherClustersOperator(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	first, second := filepath.Join(t.TempDir(), "cluster"), filepath.Join(t.TempDir(), "cluster")
	const isNew, asks = "This is a new cluster. ", "cp -ri "
	if said := initCluster(t, first, "node1=2001:db8::1 --relays ::/0"); !strings.Contains(said, isNew) || strings.Contains(said, asks) {
		t.Errorf("the first cluster:\n%s", said)
	}
	errtest.Must(t, os.CopyFS(filepath.Join(home, ".config"), os.DirFS(filepath.Join(first, "operator/.config"))))
	if said := initCluster(t, first, "node2=2001:db8::2"); strings.Contains(said, isNew) || strings.Contains(said, asks) {
		t.Errorf("a node is added to it:\n%s", said)
	}
	if said := initCluster(t, second, "node5=2001:db8::5 --relays ::/0"); !strings.Contains(said, isNew) || !strings.Contains(said, "files of another cluster") || !strings.Contains(said, asks) {
		t.Errorf("the second cluster:\n%s", said)
	}
}

// TestInitCorrectsAnAddress: who does what docs/install.md says about a wrong address finds it in no file afterwards, and reads which to copy again.
func TestInitCorrectsAnAddress(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	t.Setenv("HOME", t.TempDir())
	initCluster(t, dir, "node1=2001:db8::1 node2=2001:db8::29 node3=2001:db8::3 node4 --relays 2001:db8::29 --kea kea1=2001:db8::10")
	memory := filepath.Join(dir, "cluster.yaml")
	b, err := os.ReadFile(memory)
	errtest.Must(t, err)
	text := strings.NewReplacer("address: 2001:db8::29", "address: n2.example.net", "address: node4", "address: 192.0.2.4").Replace(string(b))
	errtest.Must(t, os.WriteFile(memory, []byte(text), 0o600))
	errtest.Must(t, errors.Join(os.RemoveAll(filepath.Join(dir, "node2")), os.RemoveAll(filepath.Join(dir, "node4"))))
	said := initCluster(t, dir, "")
	for _, want := range []string{" in node2=n2.example.net node4=192.0.2.4; do", "feed.yaml on kea1 ", "client.yaml of operator:", "the copy replaces it"} {
		if !strings.Contains(said, want) {
			t.Errorf("want %q:\n%s", want, said)
		}
	}
	for file, text := range filesBelow(t, dir) {
		for line := range strings.Lines(text) {
			if strings.Contains(line, "2001:db8::29") && !strings.Contains(line, "2001:db8::29/128") || strings.Contains(line, `"node4"`) && !strings.HasPrefix(line, "name: ") {
				t.Errorf("%s has a former address: %s", file, line)
			}
		}
	}
	for name, host := range map[string]string{"node2": "n2.example.net", "node4": "192.0.2.4"} {
		c, err := os.ReadFile(filepath.Join(dir, name, "etc/leasehold/cluster-tls", name+".pem"))
		errtest.Must(t, err)
		if list, err := certificate.Parse(c); err != nil || list[0].VerifyHostname(host) != nil || list[0].VerifyHostname("2001:db8::29") == nil {
			t.Errorf("the certificate of %s is for %v, %v", name, certificate.Names(list[0]), err)
		}
	}
	before := filesBelow(t, dir)
	initCluster(t, dir, "")
	if diff := cmp.Diff(before, filesBelow(t, dir)); diff != "" {
		t.Errorf("the next run changes more (-before +after):\n%s", diff)
	}
}

// TestInitTellsOfACommonAddress: a DHCP server at a node's address may be a typing error, so that is said first.
func TestInitTellsOfACommonAddress(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	initCluster(t, dir, "node1=2001:db8::1 --relays ::/0")
	if said := initCluster(t, dir, "--kea kea2=2001:db8::1"); !strings.Contains(said, "\nkea2 and node1 have the same address. ") {
		t.Errorf("said:\n%s", said)
	}
}

// TestInitForgetsARemovedNode: who deletes a node from cluster.yaml, as docs/operations.md says, finds it in no list afterwards.
func TestInitForgetsARemovedNode(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	t.Setenv("HOME", t.TempDir())
	initCluster(t, dir, "node1=2001:db8::1 node2=2001:db8::2 node3=2001:db8::3 node4=2001:db8::4 --relays ::/0 --kea kea1=2001:db8::10")
	forgetNode(t, dir, "node4")
	if said := initCluster(t, dir, ""); strings.Contains(said, "scp") || !strings.Contains(said, "feed.yaml on kea1 ") || !strings.Contains(said, "client.yaml of operator:") {
		t.Errorf("want what has changed, and no more:\n%s", said)
	}
	if said := initCluster(t, dir, "node5=2001:db8::5"); !strings.Contains(said, "4 nodes are no safer") {
		t.Errorf("the removed node is counted:\n%s", said)
	}
	for file, text := range filesBelow(t, dir) {
		if !strings.HasPrefix(file, "node4/") && strings.Contains(text, "2001:db8::4") {
			t.Errorf("%s still has the node:\n%s", file, text)
		}
	}
	if c, err := config.LoadClient(filepath.Join(dir, "operator/.config/leasehold/client.yaml")); err != nil || len(c.Cluster) != 4 {
		t.Errorf("commands ask %v, %v", c.Cluster, err)
	}
}

// TestInitCopiesRenewedCertificates: whoever copies a folder as `leasehold init` says gets the certificates and gossip keys that count now.
func TestInitCopiesRenewedCertificates(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	t.Setenv("HOME", t.TempDir())
	initCluster(t, dir, "node1=2001:db8::1 node2=2001:db8::2 node3=2001:db8::3 --relays ::/0 --kea kea1=2001:db8::10")
	keys := filepath.Join(dir, "cluster-tls")
	for _, holder := range []string{"cluster-ca", "node node1", "feeder kea1", "operator operator"} {
		if _, said, err := inProcess(t, append(strings.Fields("tls "+holder), "--renew", "--dir", keys)...); err != nil {
			t.Fatalf("renew %s: %v\n%s", holder, err, said)
		}
	}
	key, _, err := inProcess(t, "tls", "gossip-key")
	errtest.Must(t, err)
	errtest.Must(t, os.WriteFile(filepath.Join(keys, "gossip.keys"), []byte(key), 0o600))
	forgetNode(t, dir, "node3")
	if said := initCluster(t, dir, "node4=2001:db8::4"); !strings.Contains(said, "all files of node4. ") || !strings.Contains(said, "keys to kea1, ") || !strings.Contains(said, "cp -r "+filepath.Join(dir, "operator")) {
		t.Errorf("want the new node, and keys for whoever has a new list:\n%s", said)
	}
	current := func(folder string, files ...string) {
		t.Helper()
		now := filesBelow(t, dir)
		for _, file := range files {
			if now[folder+"/"+file] != now["cluster-tls/"+file] {
				t.Errorf("%s/%s is the former one", folder, file)
			}
		}
	}
	current("kea1/etc/leasehold/feed-tls", "kea1.key", "kea1.pem", "cluster-ca.pem")
	current("operator/.config/leasehold", "operator.key", "operator.pem", "cluster-ca.pem")
	initCluster(t, dir, "")
	current("node1/etc/leasehold/cluster-tls", "node1.key", "node1.pem", "cluster-ca.pem", "gossip.keys")
}

// TestInitTellsAgentsOfNewNodes: their feed.yaml gets them, and keeps what the user has changed. So an agent outlives the node that it began with.
func TestInitTellsAgentsOfNewNodes(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	t.Setenv("HOME", t.TempDir())
	initCluster(t, dir, "node1=2001:db8::1 --relays ::/0 --kea kea1=2001:db8::1,kea2=2001:db8::20")
	file := func(name string) string { return filepath.Join(dir, name, "etc/leasehold/feed.yaml") }
	former, err := os.ReadFile(file("kea1"))
	errtest.Must(t, err)
	mine := strings.Replace(string(former), "/var/lib/kea/", "/srv/kea/", 1)
	errtest.Must(t, os.WriteFile(file("kea1"), []byte(mine), 0o600))
	own := strings.Replace(string(former), `["2001:db8::1"]`, `["192.0.2.1"]`, 1)
	errtest.Must(t, os.WriteFile(file("kea2"), []byte(own), 0o600))
	said := initCluster(t, dir, "node2=2001:db8::2 node3=2001:db8::3")
	if !strings.Contains(said, " in node2=2001:db8::2 node3=2001:db8::3; do") || !strings.Contains(said, "feed.yaml on kea1 ") || strings.Contains(said, "same address") {
		t.Errorf("want the new nodes, and only a line for the agent whose list has changed:\n%s", said)
	}
	now := filesBelow(t, dir)
	if want := strings.Replace(mine, `["2001:db8::1"]`, `["2001:db8::1", "2001:db8::2", "2001:db8::3"]`, 1); now["kea1/etc/leasehold/feed.yaml"] != want {
		t.Errorf("(-want +got):\n%s", cmp.Diff(want, now["kea1/etc/leasehold/feed.yaml"]))
	}
	if now["kea2/etc/leasehold/feed.yaml"] != own {
		t.Error("a list that the user has written has changed")
	}

	errtest.Must(t, os.WriteFile(file("kea1"), []byte(mine), 0o600)) // as earlier versions left it
	forgetNode(t, dir, "node1")
	initCluster(t, dir, "")
	if f, _, err := config.LoadFeeder(file("kea1"), nil); err != nil || strings.Join(f.Cluster, " ") != "[2001:db8::2]:5470 [2001:db8::3]:5470" {
		t.Errorf("without node1 the agent asks %v, %v", f.Cluster, err)
	}
}

// TestInitRefusesARemovedNodesFiles: a node that was removed, and is added again at another address, does not get the files that it had.
func TestInitRefusesARemovedNodesFiles(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	t.Setenv("HOME", t.TempDir())
	initCluster(t, dir, "node1=2001:db8::1 node2=2001:db8::2 node3=2001:db8::3 --relays ::/0 --kea kea1=2001:db8::10")
	forgetNode(t, dir, "node3")
	initCluster(t, dir, "node4=2001:db8::3") // has its address now
	before := filesBelow(t, dir)
	_, _, err := inProcess(t, "init", "--out", dir, "node3=2001:db8::33")
	if want := "delete " + filepath.Join(dir, "node3"); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
	if diff := cmp.Diff(before, filesBelow(t, dir)); diff != "" {
		t.Errorf("something was written (-before +after):\n%s", diff)
	}
	errtest.Must(t, os.RemoveAll(filepath.Join(dir, "node3")))
	initCluster(t, dir, "node3=2001:db8::33")
	f, _, err := config.LoadFeeder(filepath.Join(dir, "kea1/etc/leasehold/feed.yaml"), nil)
	if want := "[2001:db8::1]:5470 [2001:db8::2]:5470 [2001:db8::3]:5470 [2001:db8::33]:5470"; err != nil || strings.Join(f.Cluster, " ") != want {
		t.Errorf("agents ask %v, %v, want %s", f.Cluster, err, want)
	}
	c, err := os.ReadFile(filepath.Join(dir, "node3/etc/leasehold/cluster-tls/node3.pem"))
	errtest.Must(t, err)
	if list, err := certificate.Parse(c); err != nil || list[0].VerifyHostname("2001:db8::33") != nil {
		t.Errorf("the certificate is for %v, %v", certificate.Names(list[0]), err)
	}
}

// TestInitFoundsNoSecondCluster: a node that founded the cluster alone joins the others when it gets new files, because its disk may be empty.
func TestInitFoundsNoSecondCluster(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	expect := func(node string, want int) {
		t.Helper()
		c, _, err := config.Load(filepath.Join(dir, node, "etc/leasehold/leasehold.yaml"), nil)
		if err != nil || c.Cluster.BootstrapExpect != want {
			t.Errorf("%s has bootstrap_expect %d, %v, want %d", node, c.Cluster.BootstrapExpect, err, want)
		}
	}
	anew := func(nodes ...string) (said string) {
		t.Helper()
		for _, n := range nodes {
			errtest.Must(t, os.RemoveAll(filepath.Join(dir, n)))
		}
		return initCluster(t, dir, "")
	}
	initCluster(t, dir, "node1=2001:db8::1 --relays ::/0")
	anew("node1")
	expect("node1", 1) // there is no other
	initCluster(t, dir, "node2=2001:db8::2 node3=2001:db8::3")
	if said := anew("node1"); !strings.Contains(said, "If this cluster has never started, set cluster.bootstrap_expect to 1 in "+filepath.Join(dir, "node1")) {
		t.Errorf("who has never started the cluster is not told what node1 needs: %s", said)
	}
	expect("node1", 0)
	anew("node1", "node2", "node3")
	expect("node1", 1)
	expect("node2", 0)
	forgetNode(t, dir, "node1")
	anew("node2") // is the first now
	expect("node2", 0)
	if _, _, err := inProcess(t, "init", "--out", dir, "node1=2001:db8::1"); err == nil || !strings.Contains(err.Error(), "delete "+filepath.Join(dir, "node1")) {
		t.Errorf("node1 comes back with the files of a founder: %v", err)
	}
}

// forgetNode deletes a node from cluster.yaml.
func forgetNode(t *testing.T, dir, name string) {
	t.Helper()
	memory := filepath.Join(dir, "cluster.yaml")
	b, err := os.ReadFile(memory)
	errtest.Must(t, err)
	text := regexp.MustCompile(`(?m)^ *- name: `+name+`\n.*\n`).ReplaceAllString(string(b), "")
	errtest.Must(t, os.WriteFile(memory, []byte(text), 0o600))
}
