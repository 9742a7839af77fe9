package leader

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/internal/survey"
	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/cluster/transport"
	"github.com/leasehold/leasehold/fsm/store"
)

// Leases reach the leader by gRPC, and Raft keeps a leader whose gRPC port is closed. A firewall may block only one direction, so the leader
// cannot test that itself. Its followers call it, and it gives way if no call arrives and leases are missing. It also gives way if its
// line loses large packets: no large batch arrives, and a node that is behind never catches up. Raft goes on committing the small entries.

const (
	callInterval = 3 * time.Second
	callPatience = 15 * time.Second
	// probeInterval is how often a leader that lacks no agent tests its line.
	probeInterval = 15 * time.Second
	// mostDoublings limits how far callPatience grows. If all nodes have the same fault, another leader is no better.
	mostDoublings = 6
)

// CallLeaders calls each leader that this node follows by gRPC, again and again, until ctx ends.
func (l *Leader) CallLeaders(ctx context.Context) {
	for routine.Pause(ctx, callInterval) {
		if _, id := l.replica.Raft().LeaderWithID(); id != "" && string(id) != l.replica.ID() {
			calling, cancel := context.WithTimeout(ctx, survey.Timeout)
			l.survey.Term(calling, raft.Server{ID: id}) // only its arrival matters
			cancel()
		}
	}
}

// NoteCall records that another node has reached this one by gRPC.
func (l *Leader) NoteCall() { l.calledAt.Store(int64(l.replica.Instant())) }

// watchReach hands over leadership if leases cannot reach this node for a while, or if its line loses large packets.
func (t *term) watchReach(ctx context.Context) {
	since := t.replica.Instant()
	var nextProbe time.Duration
	for routine.Pause(ctx, callInterval) {
		why := "no other node reaches the leader's gRPC port"
		calledAt := time.Duration(t.calledAt.Load())
		isCalled := calledAt > since
		if isCalled {
			isWell := t.replica.Instant() < nextProbe && !t.lacksAgent()
			if !isWell && t.getsLargePackets(ctx) {
				isWell, nextProbe = true, t.replica.Instant()+probeInterval
			}
			if isWell {
				since = calledAt
				t.gaveWay.Store(0)
				continue
			}
			why = "the leader's line loses large packets (MTU)"
		}
		if t.replica.Instant()-since < callPatience<<min(t.gaveWay.Load(), mostDoublings) {
			continue
		}
		if (isCalled || t.lacksAgent()) && t.giveWay(ctx, why) {
			t.gaveWay.Add(1)
		}
		since = t.replica.Instant()
	}
}

// getsLargePackets reports whether large packets arrive from any other member. It returns true if that cannot be tested.
func (t *term) getsLargePackets(ctx context.Context) bool {
	prober, ok := t.replica.Prober().(*transport.Transport)
	if !ok {
		return true
	}
	return slices.ContainsFunc(t.replica.Members(), func(m contract.Member) bool {
		ctx, cancel := context.WithTimeout(ctx, callInterval)
		defer cancel()
		return m.ID != t.replica.ID() && prober.ProbeLarge(ctx, raft.ServerID(m.ID), raft.ServerAddress(m.RaftAddress)) == nil
	})
}

// lacksAgent reports whether a source has not been complete lately. Otherwise all agents reach this leader, and they may not reach the next.
func (t *term) lacksAgent() bool {
	v := t.sm.View()
	defer v.Release()
	return slices.ContainsFunc(v.Sources(), func(x store.Source) bool {
		status, _ := v.Proofs(x.Name)
		return status.Expected && t.time.Now().Sub(status.Complete) > callPatience/2
	})
}

// giveWay hands leadership to any other voter, if possible to one that is alive by gossip. It reports whether the term has ended.
func (t *term) giveWay(ctx context.Context, why string) bool {
	others := slices.DeleteFunc(t.replica.Members(), func(m contract.Member) bool { return !m.Voter || m.ID == t.replica.ID() })
	if alive := slices.DeleteFunc(slices.Clone(others), func(m contract.Member) bool { return m.Gossip != membership.Alive }); len(alive) > 0 {
		others = alive
	}
	for _, i := range rand.Perm(len(others)) { // a voter that is behind cannot take over
		t.log.Warn(why+"; handing over leadership", "to", others[i].Name)
		err := t.replica.HandOver(ctx, others[i])
		if err == nil || ctx.Err() != nil {
			return true
		}
		t.log.Warn("cannot hand over leadership yet; retrying", "error", err)
	}
	return false
}
