package serving

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// How often the node checks whether it is ready. It must poll, because no event signals that a confirmation has arrived or aged.
const (
	unreadyInterval = 50 * time.Millisecond
	readyInterval   = 250 * time.Millisecond
)

// latch is a channel that is closed once, by whoever comes first.
type latch struct {
	opened chan struct{}
	open   func()
}

func newLatch() latch {
	opened := make(chan struct{})
	return latch{opened: opened, open: sync.OnceFunc(func() { close(opened) })}
}

// Ready returns a channel that is closed when the node is ready for the first time.
func (g *Gate) Ready() <-chan struct{} { return g.ready.opened }

// Answering returns a channel that is closed when the node is ready for the first time, or has started alone and gives partial answers.
func (g *Gate) Answering() <-chan struct{} { return g.answering.opened }

// allFacts also gathers the facts that only readiness depends on.
func (g *Gate) allFacts() Facts {
	f, _ := g.answerFacts(g.contact())
	f.Draining, f.DiskStalled, f.Unclear = g.replica.Draining(), g.replica.DiskStalled(), g.unclear()
	if r := g.replica.Raft(); r != nil {
		state := r.State()
		_, leader := r.LeaderWithID()
		f.RaftEnded = state == raft.Shutdown || g.replica.Stopping() // a last election or message may overwrite that state
		f.SnapshotRead, f.SnapshotSize = g.replica.Link().Arriving()
		f.Leads, f.KnowsLeader = state == raft.Leader, leader != ""
	}
	return f
}

// Reasons returns why the node is not ready, or nothing if it is.
func (g *Gate) Reasons() []string {
	f := g.allFacts()
	return Decide(f, g.cfg.Limits).Reasons.Explain(f)
}

// ReadinessChanged returns a channel that is closed when a reason comes or goes.
func (g *Gate) ReadinessChanged() <-chan struct{} { return g.readiness.Next() }

// NotifyReadiness closes the channel of ReadinessChanged now, for a change that must not wait for WatchReadiness.
func (g *Gate) NotifyReadiness() { g.readiness.Notify() }

// WatchReadiness signals every change of Reasons until ctx ends. Only this function polls; all other code waits for its signal.
func (g *Gate) WatchReadiness(ctx context.Context) {
	tick := time.NewTimer(unreadyInterval)
	defer tick.Stop()
	var last Reasons
	for first := true; ; first = false {
		changed := g.replica.Changed()
		f := g.allFacts()
		now := Decide(f, g.cfg.Limits).Reasons
		if first || now != last {
			if now&disk != last&disk {
				g.replica.Notify() // a node with a stalled disk neither leads nor knows a leader
			}
			last = now
			g.readiness.Notify()
			g.logReadiness(now.Explain(f))
		}
		if now == 0 {
			tick.Reset(readyInterval)
		} else {
			tick.Reset(unreadyInterval)
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
			g.readiness.Notify()
			return
		}
	}
}

func (g *Gate) logReadiness(reasons []string) {
	if len(reasons) == 0 {
		g.log.Info("node is ready")
		return
	}
	g.log.Info("node is not ready", "reasons", strings.Join(reasons, "; "))
}
