package serving

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/documents"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/partial"
)

// Raft applies nothing without a leader. So a node that starts alone reads its snapshot and its whole log into a second state machine. An entry
// that was never committed is still a true report of a DHCP server. Nothing of that state reaches Raft's, or the disk.

// failedElections is for how many elections a starting node may get no nearer to being up to date, although a majority answers it, before it
// reads its own log. That happens if only the port of Raft is closed, or large packets are lost.
const failedElections = 5

// Why a node cannot answer from its own log, although it can read it.
var (
	errNeverReady = errors.New("it has never been up to date in its cluster")
	errRestored   = errors.New("its leases were restored or recovered, and the agents have not reported since")
)

// WatchStart makes the node read its own log if it cannot catch up after its start. It returns when the node is up to date, or ctx ends.
func (g *Gate) WatchStart(ctx context.Context) {
	if g.cfg.MaxIsolation <= 0 {
		return
	}
	while, end := context.WithCancel(ctx)
	var replaying sync.WaitGroup
	var begin sync.Once
	var applied, received uint64
	ownLog := g.replica.Raft().LastIndex()
	lastIndex := ownLog
	for moved := time.Now(); routine.Pause(ctx, g.cfg.ProofInterval); {
		if _, confirmed := g.reads.Fresh(); confirmed {
			break
		}
		if now := g.replica.Raft().LastIndex(); now != lastIndex && g.replayed.Load() == nil {
			lastIndex = now
			g.logGrewAt.Store(int64(g.replica.Instant()))
		}
		// A node that only follows a leader which confirms no reads applies entries too, and gets no nearer to an answer.
		replays := g.sm.Applied() != applied && (applied < ownLog || g.isBehind.Load())
		if now := g.replica.Storage().SnapshotProgress(); replays || now != received || g.replica.Installing() {
			received, moved = now, time.Now()
		}
		applied = g.sm.Applied()
		isStuck := time.Since(moved) > failedElections*(g.cfg.HeartbeatTimeout+g.cfg.ElectionTimeout)
		if (isStuck || g.isolated.Load()) && g.mayReplay() {
			begin.Do(func() { replaying.Go(func() { g.startAlone(while) }) })
		}
	}
	end()
	replaying.Wait()
	g.replayed.Store(nil)
}

// startAlone builds the second state, and lets the node answer from it.
func (g *Gate) startAlone(ctx context.Context) {
	began := time.Now()
	m, err := g.replayLog(ctx)
	if err == nil {
		err = g.documents.Assume(documents.AllOf(m))
	}
	if err != nil {
		if ctx.Err() == nil {
			why := partial.Damaged
			if errors.Is(err, errNeverReady) {
				why = partial.NeverReady
			} else if errors.Is(err, errRestored) {
				why = partial.Restored
			}
			g.unusable.Store(&why)
			g.log.Warn("this node cannot catch up after its start, and cannot give partial answers", "error", err)
		}
		return
	}
	g.serverDUID.Store(new(m.Settings().ServerDUID))
	g.replayed.Store(m)
	log := g.log.With("newest_entry", time.UnixMilli(int64(m.Clock())).UTC())
	if g.ageOf(m.Clock()) >= g.cfg.MaxIsolation {
		log.Warn("this node gives no partial answers, because its leases are older than read.max_isolation", "max_isolation", g.cfg.MaxIsolation)
	}
	for g.PartialStatus().Left == 0 { // a time server may still correct the clock
		if !routine.Pause(ctx, g.cfg.ProofInterval) {
			return
		}
	}
	g.answering.open()
	log.Info("this node cannot catch up after its start, and gives partial answers from its own log", "took", time.Since(began).Round(time.Millisecond))
}

// replayLog returns a new state machine with everything that the node has on its disk.
func (g *Gate) replayLog(ctx context.Context) (m *fsm.FSM, err error) {
	var unusable error
	defer func() {
		if unusable != nil {
			_ = recover() // a state machine panics after Halt. The entry may never be committed, so the node must go on
			m, err = nil, unusable
		}
	}()
	note := func(err error) { unusable = err }
	m = fsm.New(fsm.Config{FeedSize: 1, Halt: note, Diverged: note})
	if err := g.replica.Storage().Replay(ctx, m); err != nil {
		return nil, err
	}
	v := m.View()
	defer v.Release()
	switch id := m.Settings().ClusterID; {
	case id == "" || id != g.replica.ClusterID():
		return nil, errNeverReady
	case m.Ended() < v.HistorySince(): // no leader has ended a lease since the history began anew
		return nil, errRestored
	}
	return m, nil
}

// ageOf returns the age of the log's newest entry by the wall clock, but at least for how long the running node has had it. So a clock that is
// behind can hide only the time before that.
func (g *Gate) ageOf(entry binding.Time) time.Duration {
	return max(g.time.Wall().Sub(entry), g.replica.Instant()-time.Duration(g.logGrewAt.Load()))
}

// ServedView returns the state from which the node answers relays, however old it is. After a start alone, that is newer than
// Raft's state. The caller must release the view.
func (g *Gate) ServedView() *store.View {
	if m := g.replayed.Load(); m != nil {
		return m.View()
	}
	return g.sm.View()
}

// Replayed returns the state that the node has read from its own log after its start, and the time by which it answers from it. It returns nil
// if the node answers from Raft's state. The caller must only read.
func (g *Gate) Replayed() (*fsm.FSM, binding.Time) {
	m := g.replayed.Load()
	if m == nil {
		return nil, 0
	}
	return m, m.Clock().Add(g.ageOf(m.Clock()))
}

// ServerDUID returns the DUID that all nodes put into their answers (OPTION_SERVERID), or nil before the cluster is created.
func (g *Gate) ServerDUID() []byte {
	duid := g.sm.Settings().ServerDUID
	if replayed := g.serverDUID.Load(); len(duid) == 0 && replayed != nil {
		return *replayed
	}
	return duid
}

// mayReplay reports whether the node knows nothing against the leases in its log.
func (g *Gate) mayReplay() bool {
	f, _ := g.answerFacts(g.contact())
	return refusal(&f) == ""
}
