package cluster_test

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestReplacedLeaderOfAGrownCluster grows a cluster from three voters to five. Then three of them elect another leader, and the old leader and one
// voter do not hear of it. Before the growth these two were a majority. Now the old leader must not let that voter confirm its term.
func TestReplacedLeaderOfAGrownCluster(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections})
	old, voter := c.Leader(), c.Followers()[0]
	for range 2 {
		c.Add(nil)
	}
	c.Until("there are five voters", func() bool {
		voters := 0
		for _, m := range old.Node().Members() {
			if m.Voter {
				voters++
			}
		}
		return voters == 5
	})
	var rest []*clustertest.Member
	for _, m := range c.Members() {
		if m != old && m != voter {
			rest = append(rest, m)
		}
	}
	apart := func(i int) bool { return i == old.Index || i == voter.Index }
	var cut atomic.Bool
	c.Intercept(func(m clustertest.Message) error {
		if m.Kind == clustertest.TimeoutNow { // the last that the next leader hears of the old one
			cut.Store(true)
			return nil
		}
		if cut.Load() && apart(m.From) != apart(m.To) {
			return clustertest.ErrDropped
		}
		return nil
	})
	var handing sync.WaitGroup
	handing.Go(func() { _, _ = old.Node().TransferLeadership(deadline(t), rest[0].Node().ID()) }) // it never hears that this has succeeded
	defer handing.Wait()
	next := c.Leader(rest...).Node()
	p, err := next.Propose(deadline(t), lease(t, 1, 1, 0, 1, 3600))
	errtest.Must(t, err)
	if _, err := p.Wait(deadline(t)); err != nil {
		t.Fatal(err)
	}
	if old.Node().State() != "leader" {
		t.Skip("the old leader has stepped down already: the machine is too busy for this test")
	}
	ri, proven, err := old.Node().ServeReadIndex(deadline(t), "", cluster.Reader{NodeID: voter.Node().ID()})
	if err == nil {
		t.Errorf("the old leader gives %+v, proven: %v, though another has committed entry %d in term %d", ri, proven, next.LastIndex(), next.Term())
	}
}
