package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// How often the node looks whether it is ready: a proof of freshness comes, and grows too old, without any event.
const (
	unreadyInterval = 50 * time.Millisecond
	readyInterval   = 250 * time.Millisecond
)

// Reasons is why the node should not be asked by relays; empty when it may. Each begins with a word or two and a colon, by which
// kinds of reason are told apart. A short election is no reason: the node answers while its proof of freshness is young enough.
func (n *Node) Reasons() []string {
	var out []string
	if err := n.divergence(); err != nil {
		out = append(out, "diverged: "+err.Error())
	}
	if n.draining.Load() {
		out = append(out, "draining: the node is stopping")
	}
	r := n.raft.Load()
	if r == nil {
		return append(out, "restoring: the newest snapshot is being read")
	}
	servers, _, err := n.configuration()
	_, member := find(servers, n.ID())
	switch {
	case err != nil || r.State() == raft.Shutdown:
		return append(out, "stopping: raft has ended")
	case n.removed.Load() || (!member && n.ClusterID() != ""):
		out = append(out, "removed: the node is no longer a member of the cluster")
	case !member:
		why := "joining: the node is not a member of a cluster yet"
		if unclear := n.unclear.Load(); unclear != nil {
			why += ": " + *unclear
		}
		out = append(out, why)
	}
	if n.isolated.Load() {
		out = append(out, "isolated: no majority of the voters answers this node")
	}
	age, proven := n.Fresh()
	if proven && age <= n.readyStaleness() {
		return out
	}
	if o := n.overdue.Load(); o != nil && r.State() == raft.Leader {
		return append(out, "waiting: "+o.String())
	} else if n.unconfirmed.Load() {
		return append(out, "waiting: the leader still waits until agents have reported everything")
	}
	if _, id := r.LeaderWithID(); id == "" && r.State() != raft.Leader {
		out = append(out, "no leader: the node does not know who leads the cluster")
	}
	if !proven {
		return append(out, "replaying: the node has not caught up since it started")
	}
	return append(out, fmt.Sprintf("stale: the node was last known to be up to date %v ago", age.Round(time.Millisecond)))
}

// ReadinessChanged is closed at the next change of Reasons, numbers in them aside: take it, look, then wait. It may be used
// before, during and after Run.
func (n *Node) ReadinessChanged() <-chan struct{} { return n.readiness.wait() }

// watchReadiness signals every change of Reasons until ctx ends. It is the only place that looks again and again; everybody
// else waits for that signal.
func (n *Node) watchReadiness(ctx context.Context) {
	tick := time.NewTimer(unreadyInterval)
	defer tick.Stop()
	var last []string // kinds
	for first := true; ; first = false {
		changed := n.changed.wait()
		reasons := n.Reasons()
		if kinds := kindsOf(reasons); first || !slices.Equal(kinds, last) {
			last = kinds
			n.readiness.notify()
			n.logReadiness(reasons)
		}
		if len(reasons) == 0 {
			tick.Reset(readyInterval)
		} else {
			tick.Reset(unreadyInterval)
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
			n.readiness.notify()
			return
		}
	}
}

// kindsOf is the words by which the reasons of Node.Reasons begin, without the numbers that change all the time.
func kindsOf(reasons []string) []string {
	out := make([]string, len(reasons))
	for i, r := range reasons {
		out[i], _, _ = strings.Cut(r, ":")
	}
	return out
}

func (n *Node) logReadiness(reasons []string) {
	if len(reasons) == 0 {
		n.log.Info("node is ready")
		return
	}
	n.log.Info("node is not ready", "reasons", strings.Join(reasons, "; "))
}

// reachTimeout bounds how long the voters have to show that this node reaches them.
const reachTimeout = time.Second

// checkIsolation is called when a proof of freshness has failed, and finds out whether that is so because the node is cut off: it has
// had no proof for two heartbeat timeouts, and no majority of the voters answers it. Such a node answers from what it has until
// its bound, after holding each query in vain; relays are better off elsewhere, and know nothing of it, so it says so to whoever
// moves addresses. An election is not that: then all nodes lack proofs at once, but reach each other, and must stay ready, or
// addresses would move about for nothing. That the node only is not heard looks the same from here, because no answer comes.
func (n *Node) checkIsolation(ctx context.Context) {
	age, proven := n.Fresh()
	if !proven || age < 2*n.cfg.HeartbeatTimeout || n.raft.Load() == nil {
		return
	}
	voters, err := n.voters()
	if err != nil {
		return // Raft has ended, which is a reason of its own
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	answers, reached := n.askTerms(ctx, voters), 0
	for range voters {
		if a := <-answers; a.err == nil {
			reached++
		}
		if reached > len(voters)/2 {
			break
		}
	}
	n.setIsolated(ctx.Err() != context.Canceled && reached <= len(voters)/2)
}

// setIsolated notes whether the node is cut off.
func (n *Node) setIsolated(is bool) {
	if n.isolated.Swap(is) != is {
		n.changed.notify()
	}
}
