package cluster_test

import (
	"bytes"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// setPolicy stores data as the policy, at whichever node leads.
func setPolicy(t *testing.T, c *clustertest.Cluster, data []byte) (d fsm.Document) {
	t.Helper()
	c.Until("the policy is stored", func() bool {
		var err error
		d, err = c.Leader().Node().ChangeDocument(deadline(t), fsm.DocumentPolicy, "alice", func(fsm.Document) ([]byte, error) { return data, nil })
		return err == nil
	})
	return d
}

func TestNodeThatWasAwayIsNotReadyBeforeItObeys(t *testing.T) {
	slowtest.Skip(t)
	var obeyed [3]atomic.Uint64
	var slow sync.RWMutex // held while nodes cannot put a document in force
	var waiting atomic.Int32
	c := clustertest.New(t, clustertest.Options{Opened: func(m *clustertest.Member, n *cluster.Node) {
		obeyed[m.Index].Store(0)
		n.EnforceDocument(fsm.DocumentPolicy, func(d fsm.Document) error {
			waiting.Add(1)
			slow.RLock()
			defer slow.RUnlock()
			waiting.Add(-1)
			obeyed[m.Index].Store(d.Version)
			return nil
		})
	}})
	d := setPolicy(t, c, bytes.Repeat([]byte("largest."), fsm.MaxDocument/8))
	for _, m := range c.Members() {
		c.Until("every node obeys the largest document", func() bool { return obeyed[m.Index].Load() >= d.Version })
	}
	away := c.Followers()[0]
	away.Kill()
	d = setPolicy(t, c, []byte("newer"))
	for _, m := range c.Others(away) {
		c.Until("the others obey", func() bool { return obeyed[m.Index].Load() == d.Version })
	}

	slow.Lock()
	release := sync.OnceFunc(slow.Unlock)
	defer release()
	away.Start()
	c.Until("the node has caught up", func() bool {
		v, err := away.Node().View(deadline(t))
		if err == nil {
			v.Release()
		}
		return err == nil && waiting.Load() == 1
	})
	if len(away.Node().Reasons()) == 0 {
		t.Error("the node is ready, and does not obey yet")
	}
	release()
	c.WaitReady(away)
	if got := obeyed[away.Index].Load(); got != d.Version {
		t.Errorf("the node is ready with version %d, want %d", got, d.Version)
	}
}

func TestChangeOfADocumentReturnsWhenAllObey(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	var obeyed [3]atomic.Uint64
	var asked atomic.Int32
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections, Opened: func(m *clustertest.Member, n *cluster.Node) {
		n.EnforceDocument(fsm.DocumentPolicy, func(d fsm.Document) error {
			for tick := time.Tick(time.Millisecond); asked.Load() < 8 && t.Context().Err() == nil; { // until the leader has had to ask again
				<-tick
			}
			obeyed[m.Index].Store(d.Version)
			return nil
		})
	}})
	c.Intercept(func(m clustertest.Message) error {
		if m.Kind == clustertest.Describe && m.Reply {
			asked.Add(1)
		}
		return nil
	})
	d := setPolicy(t, c, []byte("rules"))
	for i := range obeyed {
		if got := obeyed[i].Load(); got < d.Version {
			t.Errorf("node %d obeys version %d, after the change to %d has returned", i, got, d.Version)
		}
	}
}
