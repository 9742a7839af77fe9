package operator

import (
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/rpc"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
)

func TestSaveWithoutQuorumNamesTheFlag(t *testing.T) {
	for _, c := range []struct {
		err  error
		flag string
		hint bool
	}{
		{cluster.ErrNotFresh, "--consistent=true", true},
		{cluster.ErrNoLeader, "--consistent=true", true},
		{cluster.ErrNoLeader, "--consistent=false", false},
		{cluster.ErrBusy, "--consistent=true", false},
	} {
		node := (&clitest.StatusServer{SaveError: rpc.ToStatus(c.err)}).Start(t)
		_, _, err := clitest.Execute(t, clitest.Root(SnapshotCommand()), "snapshot", "save", "-", c.flag, "--cluster", node)
		if err == nil || strings.Contains(err.Error(), "--consistent=false") != c.hint {
			t.Errorf("%v, %s: %v", c.err, c.flag, err)
		}
	}
}
