package systemtest

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/internal/test/errtest"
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
