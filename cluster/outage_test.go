package cluster_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestLeadersWaitForAgents stops the cluster for longer than some leases last. The next leader waits for the agent of these leases: for the first
// time only until one should have come, then until it has told everything. The node answers meanwhile.
func TestLeadersWaitForAgents(t *testing.T) {
	slowtest.Skip(t)
	var off atomic.Int64
	var connected, current, limited atomic.Bool
	c := clustertest.New(t, clustertest.Options{
		Voters: 1, Wall: func(int) time.Time { return time.Now().Add(time.Duration(off.Load())) },
		Config: func(_ int, conf *cluster.Config) {
			conf.AwaitAgents, conf.AwaitNews = 300*time.Millisecond, clustertest.Patience
			conf.ReadHold = 5 * time.Second
			if limited.Load() {
				conf.AwaitNews = time.Second
			}
		},
		Deps: func(_ *clustertest.Member, d *cluster.Deps) {
			d.Feeders = func(string, bool) (bool, bool) { return connected.Load(), current.Load() }
		},
	})
	m := c.Member(0)
	restart := func(after time.Duration) {
		m.Kill()
		off.Add(int64(after))
		m.Start()
	}
	awaits := func() bool {
		c.WaitReady(m)
		v := m.Node().StaleView()
		defer v.Release()
		return v.AwaitsIPv6Since() != 0
	}
	left := func(want uint64) {
		t.Helper()
		c.Until("the wait is over, and the leases that have run out have ended", func() bool { return !awaits() && bindings(t, m) == want })
	}
	put(t, c, func() []byte { return lease(t, 1, 1, 0, 10, 3600) })
	put(t, c, func() []byte { return lease(t, 1, 2, 10, 5, 3*3600) })
	put(t, c, func() []byte { return lease(t, 1, 3, 20, 5, 5*3600) })

	restart(time.Minute / 2)
	if awaits() {
		t.Error("the leader waits though no lease has run out")
	}

	restart(2 * time.Hour) // nobody comes
	left(10)

	connected.Store(true)
	restart(2 * time.Hour) // an agent comes
	c.Until("the node waits for it", awaits)
	expects := func() bool {
		v := m.Node().StaleView()
		defer v.Release()
		return m.Node().ExpectsLeases(v)
	}
	if !expects() {
		t.Error("the first answers do not wait for the feeder")
	}
	c.Until("answers no longer wait, although the feeder has not delivered", func() bool { return !expects() })
	restart(0) // the next leader goes on
	c.Until("a tick has had the right to end leases", func() bool { return awaits() && m.Node().Now().Sub(m.FSM().Ended()) < time.Second })
	if got := bindings(t, m); got != 10 {
		t.Errorf("%d bindings while the leader waits, want 10", got)
	}
	current.Store(true)
	left(5)

	current.Store(false)
	limited.Store(true)
	restart(2 * time.Hour) // an agent never tells everything
	left(0)
}

// pausable holds up the leader's ticks while it is locked.
type pausable struct {
	*fsm.FSM
	pause *sync.Mutex
}

func (p pausable) MaintenanceDue() bool {
	p.pause.Lock()
	defer p.pause.Unlock()
	return p.FSM.MaintenanceDue()
}

// A leader that is frozen with all other nodes stays in office. The renewals of that time are still at the feeders.
func TestPausedLeaderWaitsForAgents(t *testing.T) {
	slowtest.Skip(t)
	var pause sync.Mutex
	var delivered atomic.Bool
	c := clustertest.New(t, clustertest.Options{
		Voters:  1,
		Config:  func(_ int, conf *cluster.Config) { conf.OutageGap = time.Second },
		Machine: func(_ *clustertest.Member, sm *fsm.FSM) cluster.StateMachine { return pausable{sm, &pause} },
		Deps: func(_ *clustertest.Member, d *cluster.Deps) {
			d.Feeders = func(string, bool) (bool, bool) { return true, delivered.Load() }
		},
	})
	m := c.Member(0)
	c.Until("the leader ticks", func() bool { return m.FSM().Ended() > 0 })
	put(t, c, func() []byte { return lease(t, 1, 1, 0, 10, 5) })
	pause.Lock()
	c.Until("the leases have run out", func() bool { return m.Node().Now().Sub(m.FSM().Clock()) > 6*time.Second })
	resumed := m.Node().Now()
	pause.Unlock()
	c.Until("a tick has had the right to end leases", func() bool { return m.FSM().Ended() > resumed })
	c.WaitReady(m)
	if got := bindings(t, m); got != 10 {
		t.Errorf("%d bindings before the feeder has delivered, want 10", got)
	}
	delivered.Store(true)
	c.Until("the leases have ended", func() bool { return bindings(t, m) == 0 })
}
