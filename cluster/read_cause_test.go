package cluster_test

import (
	"errors"
	"testing"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/internal/notfresh"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

func TestRefusedReadHasACause(t *testing.T) {
	slowtest.Skip(t)
	c := clustertest.New(t, clustertest.Options{Config: shortHold})
	alone := c.Leader()
	rest := c.Others(alone)
	c.Partition([]int{alone.Index}, []int{rest[0].Index, rest[1].Index})
	waittest.Until(t, "the node refuses reads because it has no leader", func() bool {
		v, err := alone.Node().View(deadline(t))
		if err == nil {
			v.Release()
		}
		return errors.Is(err, cluster.ErrNotFresh) && notfresh.Of(err) == notfresh.NoLeader
	})
}
