package cluster_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// wrongClocks is a cluster whose wall clocks are all wrong by the same, and what its nodes log.
type wrongClocks struct {
	*clustertest.Cluster
	off atomic.Int64
	mu  sync.Mutex
	log bytes.Buffer
}

func newWrongClocks(t *testing.T, voters int, config func(int, *cluster.Config)) *wrongClocks {
	w := &wrongClocks{}
	w.Cluster = clustertest.New(t, clustertest.Options{
		Voters: voters, Config: config,
		Wall: func(int) time.Time { return time.Now().Add(time.Duration(w.off.Load())) },
		Deps: func(_ *clustertest.Member, d *cluster.Deps) { d.Logger = slog.New(slog.NewTextHandler(w, nil)) },
	})
	return w
}

// Write takes a line of a log.
func (w *wrongClocks) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.log.Write(b)
}

func (w *wrongClocks) logged(parts ...string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for line := range strings.Lines(w.log.String()) {
		all := true
		for _, p := range parts {
			all = all && strings.Contains(line, p)
		}
		if all {
			return true
		}
	}
	return false
}

// requireTime wants cluster time to be right, and the leases to be there.
func (w *wrongClocks) requireTime(t *testing.T, leases uint64) {
	t.Helper()
	leader := w.Leader()
	if off := leader.Node().Now().Sub(binding.FromWall(time.Now())); off.Abs() > 10*time.Second {
		t.Errorf("cluster time is off by %v", off)
	}
	if got := bindings(t, leader); got != leases {
		t.Errorf("%d bindings, want %d", got, leases)
	}
}

// TestAllWallClocksWrongAtElections: one time server is wrong for all, and leaders change, in order or killed. No lease ends by it, each
// leader says by how much the clocks differ, and what runs out runs out.
func TestAllWallClocksWrongAtElections(t *testing.T) {
	slowtest.Skip(t)
	w := newWrongClocks(t, 3, nil)
	put(t, w.Cluster, func() []byte { return lease(t, 1, 1, 0, 10, 3600) })
	elect := func(off time.Duration, change func()) {
		t.Helper()
		w.off.Store(int64(off))
		change()
		w.requireTime(t, 10)
		// Without the last digit: the leader's clock is behind by as long as its first entry took.
		said := fmt.Sprintf("%s %+.0f", w.Leader().Node().Name(), off.Seconds())
		w.Until("the leader says "+said, func() bool { return w.logged("level=WARN", "wall clocks", said[:len(said)-1]) })
		if got := w.Leader().Node().WallOffset() - off; got.Abs() > 10*time.Second {
			t.Errorf("the leader's wall clock is told to be off by %v more than it is", got)
		}
	}
	elect(365*24*time.Hour, func() { handOver(t, w.Cluster) })
	elect(time.Hour, func() { w.Leader().Restart() })
	elect(-time.Duration(time.Now().Unix()/10*10-5)*time.Second, func() { handOver(t, w.Cluster) })
	put(t, w.Cluster, func() []byte { return lease(t, 1, 2, 20, 5, 1) })
	w.Until("a short lease has run out", func() bool { return bindings(t, w.Leader()) == 10 })
}

// TestLeaderThatHasJustStartedAsksWhoRanOn: the only voter starts again, a year later by its wall clock; a node without a vote knows better.
func TestLeaderThatHasJustStartedAsksWhoRanOn(t *testing.T) {
	slowtest.Skip(t)
	w := newWrongClocks(t, 1, nil)
	voter := w.Member(0)
	w.WaitReady(w.Add(func(c *cluster.Config) { c.NonVoter, c.BootstrapExpect = true, 0 }))
	put(t, w.Cluster, func() []byte { return lease(t, 1, 1, 0, 10, 3600) })
	w.off.Store(int64(365 * 24 * time.Hour))
	voter.Restart()
	w.requireTime(t, 10)
}

// TestTimeAgreedOnByAMajorityIsTaken stops the cluster "for two days". Nobody has run on, so the next leader goes by the wall clocks as
// soon as it hears them, and says what that ended.
func TestTimeAgreedOnByAMajorityIsTaken(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	w := newWrongClocks(t, 3, clustertest.SlowElections)
	put(t, w.Cluster, func() []byte { return lease(t, 1, 1, 0, 10, 3600) })
	put(t, w.Cluster, func() []byte { return lease(t, 1, 2, 10, 5, 1<<20) })
	for _, m := range w.Members() {
		m.Kill()
	}
	w.off.Store(int64(48 * time.Hour))
	var asked atomic.Int64
	w.Intercept(func(m clustertest.Message) error {
		if m.Kind == clustertest.Term {
			asked.Add(1)
			return errors.New("no clock is heard")
		}
		return nil
	})
	for _, m := range w.Members() {
		m.Start()
	}
	leader, queued := w.Leader(), make(chan error, 1)
	go func() { // a feeder waits until the leader knows the time: by that of before, its lease would have run out
		p, err := leader.Node().Propose(t.Context(), lease(t, 1, 3, 20, 1, 3600))
		if err == nil {
			_, err = p.Wait(t.Context())
		}
		queued <- err
	}()
	w.Until("a clock is asked for again", func() bool { return asked.Load() > 10 })
	w.Intercept(nil)
	if err := <-queued; err != nil {
		t.Error(err)
	}
	for _, m := range w.Members() {
		w.WaitReady(m)
		w.Until("leases have run out meanwhile", func() bool { return bindings(t, m) == 6 })
	}
	if off := w.Leader().FSM().Clock().Sub(binding.FromWall(time.Now())); off < 47*time.Hour || off > 49*time.Hour {
		t.Errorf("cluster time is %v ahead, want 48h", off)
	}
	w.Until("the log says so", func() bool { return w.logged("level=WARN", "forward=48h", "leases_ended=10") })
}

// The leader dies, and one of the other two clocks is ahead. If cluster time stepped to their median, neither would be reported as wrong.
func TestOneOfTwoClocksCausesNoStep(t *testing.T) {
	slowtest.Skip(t)
	var ahead [3]atomic.Int64
	w := &wrongClocks{}
	w.Cluster = clustertest.New(t, clustertest.Options{
		Config: func(_ int, c *cluster.Config) { c.ClockMaxStep = 10 * time.Second },
		Wall:   func(i int) time.Time { return time.Now().Add(time.Duration(ahead[i].Load())) },
		Deps:   func(_ *clustertest.Member, d *cluster.Deps) { d.Logger = slog.New(slog.NewTextHandler(w, nil)) },
	})
	for _, m := range w.Members() {
		w.WaitReady(m)
	}
	leader := w.Leader()
	leader.Kill()
	ahead[(slices.Index(w.Members(), leader)+1)%3].Store(int64(16 * time.Second))
	w.Until("the new leader reports the wrong clock", func() bool { return w.logged("level=WARN", "wall clocks differ") })
}
