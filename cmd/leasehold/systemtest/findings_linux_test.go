package systemtest

import (
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

func TestFullDiskIsFound(t *testing.T) {
	t.Parallel()
	needMounts(t)
	c := onDisks(t, 1, func(t *testing.T, dir string) {
		if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=60m"); err != nil {
			t.Skipf("cannot mount a file system: %v", err)
		}
	})
	desk := patient{t: t, cluster: c.GRPC()}
	desk.await(true, "warning disk node1", "nearly full")
	errtest.Must(t, unix.Mount("tmpfs", dataOf(c.Nodes[0]), "tmpfs", unix.MS_REMOUNT, "size=512m"))
	desk.await(false, " disk ")
}

func TestClosedPortIsFound(t *testing.T) {
	slowtest.SkipUnlessLong(t, "a port counts as closed after 20 s")
	c := startNSCluster(t, 3)
	one, two, three := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.Lead(t, one)
	await := func(there bool, text string) {
		var out string
		defer func() { t.Logf("doctor said at last:\n%s", out) }()
		clitest.Until(t, clitest.Deadline(t, 2*time.Minute), text, func() bool {
			out, _ = one.Host.TryRun(clitest.Binary(t), "doctor", "--cluster", one.GRPC)
			return strings.Contains(out, "Checked: 3 nodes") && strings.Contains(out, text) == there
		})
	}
	three.Host.Run("nft", "add table inet test; add chain inet test in { type filter hook input priority 0; }; "+
		"add rule inet test in ip6 saddr "+two.Host.Addr.String()+" tcp dport 5470 drop")
	await(true, "node2 cannot reach node3 [peer-blocked]")
	three.Host.Run("nft", "delete table inet test")
	await(false, "[peer-blocked]")
}
