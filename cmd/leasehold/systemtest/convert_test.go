package systemtest

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// oldCluster is a cluster of three nodes that run a version older than the last release. An agent of the same version follows a lease file of Kea, and
// a script has pushed one lease.
type oldCluster struct {
	*localcluster.Cluster
	t      *testing.T
	file   *os.File
	leases int
}

func startOldCluster(t *testing.T, binary string) *oldCluster {
	c := &oldCluster{t: t, Cluster: startConfigured(t, localcluster.Config{Binary: binary, Dir: t.TempDir(), Nodes: 3, Set: []string{"drain={delay: 0s, timeout: 1s}", "cluster.await_agents=3s"}})}
	cluster, dir := "--cluster="+strings.Join(c.GRPC(), ","), t.TempDir()
	var err error
	c.file, err = os.Create(filepath.Join(dir, "leases.csv"))
	errtest.Must(t, err)
	t.Cleanup(func() { errtest.Must(t, c.file.Close()) })
	_, err = c.file.WriteString("address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context\n")
	errtest.Must(t, err)
	conf := filepath.Join(dir, "kea.conf")
	errtest.Must(t, os.WriteFile(conf, fmt.Appendf(nil, `{"Dhcp4": {"lease-database": {"type": "memfile", "name": %q},
		"subnet4": [{"id": 1, "subnet": "192.0.2.0/24", "pools": [{"pool": "192.0.2.1-192.0.2.250"}]}]}}`, c.file.Name()), 0o600))
	agent := exec.Command(binary, "feed", "kea", "--leases", c.file.Name(), "--kea-config", conf, "--source", "kea4", cluster)
	errtest.Must(t, agent.Start())
	t.Cleanup(func() { _, _ = agent.Process.Kill(), agent.Wait() }) // Wait always fails for a killed process
	push := exec.Command(binary, "feed", "push", "--source", "script", cluster)
	push.Stdin = strings.NewReader(`{"address":"2001:db8::1","duid":"0003000102000000ff01","iaid":1,"valid":7200}` + "\n")
	errtest.Must(t, push.Run())
	c.leases++
	c.grant(100)
	c.requireLeases()
	return c
}

// grant appends n new leases to the lease file.
func (c *oldCluster) grant(n int) {
	for range n {
		c.leases++
		_, err := fmt.Fprintf(c.file, "192.0.2.%d,02:00:5e:00:53:%02x,,3600,%d,1,0,0,,0,\n", c.leases, c.leases, time.Now().Unix()+3600)
		errtest.Must(c.t, err)
	}
}

func (c *oldCluster) requireLeases() {
	c.t.Helper()
	for _, n := range c.Nodes {
		clitest.Until(c.t, clitest.Deadline(c.t, time.Minute), n.Name+" has all leases", func() bool { return len(listed(c.t, n)) == c.leases })
	}
	requireSameState(c.t, c.Cluster)
}

// requireRefusal starts the stopped node n with the current version, which must refuse the old data. The node must print both ways to convert the
// data, and must change no file.
func (c *oldCluster) requireRefusal(n *localcluster.Node) {
	c.t.Helper()
	before := digestsOfFiles(c.t, n.DataDir())
	status, _, said := clitest.Run(c.t, "server", "--config", n.Config)
	if status == 0 || !strings.Contains(said, "leasehold snapshot save") || !strings.Contains(said, "leasehold recover") {
		c.t.Fatalf("exit status %d:\n%s", status, said)
	}
	if after := digestsOfFiles(c.t, n.DataDir()); !maps.Equal(before, after) {
		c.t.Errorf("the files were %x, and are %x", before, after)
	}
}

func digestsOfFiles(t *testing.T, dir string) map[string][sha256.Size]byte {
	digests := map[string][sha256.Size]byte{}
	errtest.Must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		digests[path] = sha256.Sum256(b)
		return err
	}))
	return digests
}

// rollTo upgrades one node after the other to the given binary, while the server grants leases. Then it waits for the given format level.
func (c *oldCluster) rollTo(binary string, level uint32) {
	for _, n := range leaderLast(c.Cluster, leaderOf(c.t, c.Cluster)) {
		n.Replace(binary)
		c.grant(5)
		restart(c.t, n, false)
	}
	awaitLevel(c.t, c.Cluster, level)
}

// TestReleasedClusterComesOver upgrades a cluster that is older than the last release to the current version. It tests both ways that docs/upgrade.md
// describes: without an outage, and with one.
func TestReleasedClusterComesOver(t *testing.T) {
	t.Parallel()
	old, last := formerBinary(t, releaseBefore), formerBinary(t, lastRelease)
	t.Run("without an outage", func(t *testing.T) {
		t.Parallel()
		c := startOldCluster(t, old)
		c.rollTo(last, fsm.FloorLevel)
		for _, n := range c.Nodes {
			if out, err := exec.Command(last, "snapshot", "save", filepath.Join(t.TempDir(), "saved"), "--cluster", n.GRPC).CombinedOutput(); err != nil {
				t.Fatalf("snapshot save: %v\n%s", err, out)
			}
		}
		c.rollTo(clitest.Binary(t), fsm.MaxLevel)
		c.requireLeases()
		joinEmpty(t, c.Cluster, leaderLast(c.Cluster, leaderOf(t, c.Cluster))[0]) // the empty node must not be sent log entries of the old format
	})
	t.Run("with an outage", func(t *testing.T) {
		t.Parallel()
		c := startOldCluster(t, old)
		errtest.Must(t, c.Stop())
		c.grant(5)
		for _, n := range c.Nodes {
			c.requireRefusal(n)
			n.Replace(clitest.Binary(t))
		}
		if status, _, said := clitest.Run(t, "recover", "--config", c.Nodes[0].Config, "--lost", c.Nodes[1].Name, "--lost", c.Nodes[2].Name); status != 0 {
			t.Fatal(said)
		}
		errtest.Must(t, c.Nodes[1].Wipe())
		errtest.Must(t, c.Nodes[2].Wipe())
		errtest.Must(t, c.Start(clitest.Deadline(t, 2*time.Minute)))
		awaitLevel(t, c.Cluster, fsm.MaxLevel)
		c.requireLeases()
	})
}
