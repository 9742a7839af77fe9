package cluster_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestLeadersWaitForAgents stops the cluster for longer than some leases last. The next leader waits for the agent of these leases: for the first
// time only until one should have come, then until it has told everything.
func TestLeadersWaitForAgents(t *testing.T) {
	slowtest.Skip(t)
	var off atomic.Int64
	var connected, current, limited atomic.Bool
	c := clustertest.New(t, clustertest.Options{
		Voters: 1, Wall: func(int) time.Time { return time.Now().Add(time.Duration(off.Load())) },
		Config: func(_ int, conf *cluster.Config) {
			conf.AwaitAgents, conf.AwaitNews = 300*time.Millisecond, clustertest.Patience
			if limited.Load() {
				conf.AwaitNews = time.Second
			}
		},
		Deps: func(_ *clustertest.Member, d *cluster.Deps) {
			d.Feeds = func(string) (bool, bool) { return connected.Load(), current.Load() }
		},
	})
	m := c.Member(0)
	restart := func(after time.Duration) {
		m.Kill()
		off.Add(int64(after))
		m.Start()
	}
	waits := func() bool { return strings.Contains(strings.Join(m.Node().Reasons(), ";"), "waiting: leases of test") }
	put(t, c, func() []byte { return lease(t, 1, 1, 0, 10, 3600) })
	put(t, c, func() []byte { return lease(t, 1, 2, 10, 5, 3*3600) })
	put(t, c, func() []byte { return lease(t, 1, 3, 20, 5, 5*3600) })

	restart(time.Minute / 2)
	c.WaitReady(m)
	if m.Node().AwaitsNews() {
		t.Error("the leader waits though no lease has run out")
	}

	restart(2 * time.Hour) // nobody comes
	c.WaitReady(m)
	if got := bindings(t, m); got != 10 {
		t.Errorf("%d bindings, want 10", got)
	}

	connected.Store(true)
	restart(2 * time.Hour) // an agent comes
	c.Until("the node waits for it", waits)
	if got := bindings(t, m); got != 10 {
		t.Errorf("%d bindings while the leader waits, want 10", got)
	}
	current.Store(true)
	c.WaitReady(m)
	if got := bindings(t, m); got != 5 {
		t.Errorf("%d bindings, want 5", got)
	}

	current.Store(false)
	limited.Store(true)
	restart(2 * time.Hour) // an agent never tells everything
	c.WaitReady(m)
	if got := bindings(t, m); got != 0 {
		t.Errorf("%d bindings, want 0", got)
	}
}
