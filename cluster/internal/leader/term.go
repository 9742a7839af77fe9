package leader

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
	"uuid"

	"github.com/leasehold/leasehold/cluster/internal/clustertime"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/transport"
	"github.com/leasehold/leasehold/fsm"
)

// stage is how far a new leader has come in its term. It only rises.
type stage = int32

const (
	elected  stage = iota // all entries of earlier terms are applied
	stamping              // the clock has some time, so the leader may propose its own entries
	ready                 // the first entry of the term is applied, so others may propose
	paused                // nobody may propose or read any more: see wasPaused
)

// term is one time in office of this node.
type term struct {
	*Leader
	number   uint64 // Raft's
	clock    *clustertime.TermClock
	stage    atomic.Int32
	awaited  atomic.Pointer[awaited]
	notifier atomic.Pointer[transport.CommitNotifier] // nil until the term is ready

	admission *admission
}

// newTerm returns a term that awaits the clock, unless this node has carried the time.
func (l *Leader) newTerm(number uint64) *term {
	clock, start, known := l.time.BeginTerm()
	t := &term{Leader: l, number: number, clock: clock, admission: newAdmission()}
	t.awaited.Store(&awaited{what: theClock})
	if known {
		t.begin(start)
	}
	return t
}

// hasReached returns false for a nil term.
func (t *term) hasReached(s stage) bool { return t != nil && t.stage.Load() >= s }

// wasPaused reports whether the leader has proposed nothing for as long as an outage. Raft needs no election if all nodes were frozen together,
// but the feeders have kept their renewals meanwhile. Once it is true, it stays true.
func (t *term) wasPaused() bool {
	if t.hasReached(ready) && t.idleFor() > t.cfg.TickInterval+t.cfg.OutageGap {
		t.stage.Store(paused)
	}
	return t.hasReached(paused)
}

// run does the work of the term until ctx ends, or the leader was paused. It commits an entry before it confirms reads. Until then the commit
// index points to one of Raft's own entries, which the state machine never sees, so a read would hang.
func (t *term) run(ctx context.Context, duty func(context.Context)) {
	for ctx.Err() == nil && t.awaits().what == theClock {
		if t.findTime(ctx) || t.sm.Clock() > 0 { // the leader can go on from the time of the last entry, while keepClock asks again
			break
		}
		routine.Pause(ctx, routine.RetryPause)
	}
	t.stage.Store(stamping)
	var work sync.WaitGroup
	defer work.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// The clock's first step must come before the first leases, or it shortens them.
	work.Go(func() { t.keepClock(ctx) })
	if !t.createCluster(ctx) || !t.reachFloor(ctx) || !t.commitFirstEntry(ctx) {
		return
	}
	// Wait until the newest documents are active, because the leader must check callers against the newest revocations.
	if t.documents.Wait(ctx) != nil {
		return
	}
	work.Go(func() { t.notifyCommits(ctx) })
	t.stage.Store(ready)
	t.replica.Notify()
	t.log.Info("node leads the cluster", "term", t.number)
	for _, loop := range []func(context.Context){t.keepList, t.maintain, duty, t.raiseLevel, t.keepCheckpoints, t.watchReach, t.paceFeeders} {
		work.Go(func() { loop(ctx) })
	}
	for !t.wasPaused() && routine.Pause(ctx, t.cfg.TickInterval) {
	}
}

// findTime asks the members what time it is, and reports whether enough of them have answered.
func (t *term) findTime(ctx context.Context) bool {
	start, ok := t.clock.FindStart(ctx)
	if ok {
		t.begin(start)
		t.replica.Notify()
	}
	return ok
}

// keepClock finds the time if the term still awaits it, and then keeps the clock near the voters' wall clocks.
func (t *term) keepClock(ctx context.Context) {
	began := time.Now()
	for interval := t.cfg.ProofInterval; ; interval = clustertime.SlewInterval {
		if t.awaits().what != theClock {
			t.clock.Slew(ctx)
		} else if !t.findTime(ctx) {
			interval = t.cfg.ProofInterval
			if time.Since(began) > clockPatience {
				t.giveWay(ctx, "too few voters answer by gRPC to tell the time")
				began = time.Now()
			}
		}
		if !routine.Pause(ctx, interval) {
			return
		}
	}
}

// clockPatience is how long a leader tries to find the time before it lets another voter try.
const clockPatience = 10 * time.Second

// notifyCommits tells followers that have readers of each commit immediately, until ctx ends.
func (t *term) notifyCommits(ctx context.Context) {
	h, err := t.replica.NewCommitNotifier(t.number)
	if err == nil {
		t.notifier.Store(h)
		err = h.Run(ctx)
		t.notifier.Store(nil)
	}
	if err != nil {
		t.log.Warn("cannot tell followers of commits immediately; Raft tells them up to 20 ms later", "error", err)
	}
}

// createCluster proposes the cluster's settings if there are none yet. They are the first entry of a cluster's life. false: the term
// ended first.
func (t *term) createCluster(ctx context.Context) bool {
	for t.sm.Settings().ClusterID == "" {
		s := fsm.Settings{ClusterID: uuid.New().String(), ServerDUID: t.cfg.ServerDUID, CatchUp: t.cfg.CatchUp}
		if len(s.ServerDUID) == 0 {
			s.ServerDUID = newServerDUID()
		}
		if err := t.proposeSettings(ctx, s); err != nil && ctx.Err() == nil {
			t.log.Warn("cannot save the settings of the new cluster yet; retrying", "error", err)
		} else if err == nil {
			t.log.Info("created cluster", "cluster", s.ClusterID, "server_duid", fmt.Sprintf("%x", s.ServerDUID))
			return true
		}
		if !routine.Pause(ctx, routine.RetryPause) {
			return false
		}
	}
	return true
}

// newServerDUID makes the DUID by which all nodes of a new cluster answer relays: a DUID-UUID (RFC 6355), which is type 4 and a UUID.
func newServerDUID() []byte {
	u := uuid.New()
	return append([]byte{0, 4}, u[:]...)
}

func (t *term) proposeSettings(ctx context.Context, s fsm.Settings) error {
	entry, err := fsm.AppendSettings(nil, s)
	if err != nil {
		return fmt.Errorf("encode settings: %w", err)
	}
	_, err = t.commit(ctx, entry)
	return err
}

// commitFirstEntry proposes the time as the term's first entry. false: the term ended first.
func (t *term) commitFirstEntry(ctx context.Context) bool {
	for {
		limit := t.maintainLimit()
		r, err := t.commit(ctx, fsm.AppendTick(nil, limit))
		if err == nil {
			if limit > 0 {
				t.clock.Ticked(ctx, r)
			}
			return true
		}
		t.log.Debug("cannot commit the first entry of the term yet; retrying", "error", err)
		if !routine.Pause(ctx, routine.RetryPause) {
			return false
		}
	}
}
