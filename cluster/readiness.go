package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/internal/notready"
)

// How often the node checks whether it is ready. It must poll, because no event signals that a proof of freshness has arrived or aged.
const (
	unreadyInterval = 50 * time.Millisecond
	readyInterval   = 250 * time.Millisecond
)

// Reasons returns why relays should not query this node; the list is empty if the node is ready. Each reason begins with its kind and a
// colon, such as "stale:". A short election is not a reason: the node keeps answering if it was confirmed to be up to date recently enough
// (see Fresh).
func (n *Node) Reasons() []string {
	var out []string
	if err := n.divergence(); err != nil {
		out = append(out, notready.Diverged.Reason(err.Error()))
	}
	if n.draining.Load() {
		out = append(out, notready.Draining.Reason("the node is stopping"))
	}
	var givesPartial []string
	if n.AnswersAlone() && !n.draining.Load() {
		givesPartial = []string{notready.Partial.Reason("relays get the leases that this node has, and newer ones may be missing")}
	}
	if err := n.DiskStalled(); err != nil {
		return slices.Concat(out, []string{notready.Disk.Reason(err.Error())}, givesPartial) // all further reasons would follow from this one
	}
	r := n.raft.Load()
	if r == nil {
		return append(out, notready.Restoring.Reason("the newest snapshot is being read"))
	}
	servers, _, err := n.configuration()
	_, member := find(servers, n.ID())
	switch {
	case err != nil || r.State() == raft.Shutdown:
		return append(out, notready.Stopping.Reason("raft has ended"))
	case n.removed.Load() || (!member && n.ClusterID() != ""):
		out = append(out, notready.Removed.Reason("the node is no longer a member of the cluster"))
	case !member:
		why := "the node is not a member of a cluster yet"
		if unclear := n.unclear.Load(); unclear != nil {
			why += ": " + *unclear
		}
		out = append(out, notready.Joining.Reason(why))
	}
	age, proven := n.Fresh()
	fresh, isolated := proven && age <= n.readyStaleness(), n.isolated.Load()
	// A node that the majority hears is not shut out, whatever one member with an old list says.
	if (isolated || !fresh) && r.State() != raft.Leader && n.isRevoked() {
		out = append(out, notready.Revoked.Reason("the other nodes refuse this node's certificate"))
	}
	if isolated {
		out = append(out, notready.Isolated.Reason("no majority of the voters answers this node"))
	}
	if out = append(out, givesPartial...); fresh {
		return out
	}
	if o := n.overdue.Load(); o != nil && r.State() == raft.Leader {
		return append(out, notready.Waiting.Reason(o.String()))
	} else if n.unconfirmed.Load() {
		return append(out, notready.Waiting.Reason("the leader still waits until agents have reported everything"))
	}
	if _, id := r.LeaderWithID(); id == "" && r.State() != raft.Leader {
		out = append(out, notready.NoLeader.Reason("the node does not know who leads the cluster"))
	}
	if !proven {
		return append(out, notready.Replaying.Reason("the node has not caught up since it started"))
	}
	return append(out, notready.Stale.Reason(fmt.Sprintf("the node was last known to be up to date %v ago", age.Round(time.Millisecond))))
}

// AwaitsVote reports whether the node wants a vote, and has none yet. It may be ready for relays, but cannot make up for another node.
func (n *Node) AwaitsVote() bool {
	s, member := n.server(n.ID())
	return !n.cfg.NonVoter && (!member || s.Suffrage != raft.Voter)
}

// ReadinessChanged returns a channel that is closed when a kind of reason (such as "stale") appears in the result of Reasons or disappears
// from it. To miss no change, get the channel first, then call Reasons, then wait on the channel. ReadinessChanged may be called before,
// during and after Run.
func (n *Node) ReadinessChanged() <-chan struct{} { return n.readiness.wait() }

// watchReadiness signals every change of Reasons until ctx ends. Only this function polls; all other code waits for its signal.
func (n *Node) watchReadiness(ctx context.Context) {
	tick := time.NewTimer(unreadyInterval)
	defer tick.Stop()
	var last []notready.Kind
	for first := true; ; first = false {
		changed := n.changed.wait()
		reasons := n.Reasons()
		if kinds := kindsOf(reasons); first || !slices.Equal(kinds, last) {
			if slices.Contains(kinds, notready.Disk) != slices.Contains(last, notready.Disk) {
				n.changed.notify() // IsLeader and Leader read that state
			}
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

// kindsOf returns the part before the colon of each reason of Node.Reasons. The rest may have numbers that change all the time.
func kindsOf(reasons []string) []notready.Kind {
	out := make([]notready.Kind, len(reasons))
	for i, r := range reasons {
		out[i] = notready.KindOf(r)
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

// reachTimeout limits how long checkIsolation waits for the voters to answer.
const reachTimeout = time.Second

// isolatedAfter returns how long a node must have had no proof of freshness before it can count as isolated.
func (n *Node) isolatedAfter() time.Duration { return 2 * n.cfg.HeartbeatTimeout }

// checkIsolation is called when a proof of freshness has failed. It marks the node as isolated if it has had no proof for two heartbeat
// timeouts, and no majority of the voters answers it. Such a node has only old data, and any ready node is a better choice for
// relays. So the node reports not ready, and virtual addresses move away from it. During an election all
// nodes lack proofs but reach each other; they must stay ready, or addresses would move needlessly. A node that can receive but not send also
// counts as isolated, because it gets no answers.
func (n *Node) checkIsolation(ctx context.Context) {
	if n.raft.Load() == nil || n.ClusterID() == "" || n.unprovenFor() < n.isolatedAfter() {
		return
	}
	voters, err := n.voters()
	if err != nil {
		return // Raft has ended, which Reasons reports separately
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
