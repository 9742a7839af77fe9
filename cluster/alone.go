package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/notready"
	"github.com/leasehold/leasehold/internal/partial"
)

// A node is alone if it cannot prove that it is up to date, and knows of no node that can. It then hands over the leases that it has. This file
// decides when. DESIGN.md, Partial answers, has the reasons.

var _ partial.Node = (*Node)(nil)

// failedElections is after how many elections a node is alone although a majority answers it, as when only the port of Raft is closed.
const failedElections = 5

// aloneState is what a node needs to answer without a majority.
type aloneState struct {
	is         atomic.Bool
	replayed   atomic.Pointer[fsm.FSM] // the state of a node that has started alone, apart from Raft's; else nil
	serverDUID atomic.Pointer[[]byte]  // from replayed; kept, because Raft's state may get it later than relays need it

	mu        sync.Mutex  // held while Deps.AssumeDocuments is called
	assumes   atomic.Bool // whether the documents of replayed are in force
	caughtUp  bool        // whether Raft's state has caught up since the start; guarded by mu
	answering chan struct{}
	answer    func() // closes answering, once
}

// Answering returns a channel that is closed when the node knows the server DUID and enforces the cluster's documents, so that relays may be
// let in. That is when it is ready for the first time, or has started alone and read its log.
func (n *Node) Answering() <-chan struct{} { return n.alone.answering }

// AnswersAlone reports whether the node answers relays without a majority just now.
func (n *Node) AnswersAlone() bool {
	_, ok := n.copyAlone()
	return ok
}

// ViewAlone returns the leases that this node has, if it answers without a majority; otherwise nil. It does not wait. The caller must release the
// view. See Config.MaxIsolation.
func (n *Node) ViewAlone() partial.View {
	c, ok := n.copyAlone()
	if !ok {
		return nil
	}
	return &aloneView{View: c.machine.View(), now: c.now, taken: time.Now(), age: c.age, recent: c.recent}
}

// oldCopy is the state from which a node answers alone.
type oldCopy struct {
	machine interface{ View() *store.View }
	now     binding.Time
	age     time.Duration
	recent  bool // see partial.View
}

// copyAlone returns false if the node is not alone, or must not answer from a state of this age.
func (n *Node) copyAlone() (c oldCopy, ok bool) {
	if !n.alone.is.Load() || n.divergence() != nil {
		return c, false
	}
	if age, proven := n.Fresh(); proven {
		c = oldCopy{machine: n.sm, now: n.Now(), age: age, recent: age+n.cfg.ReadHold <= n.cfg.MaxStaleness}
		if c.recent { // View would succeed after ReadHold. That wait is worth it only at first, when a leader is likely to come
			return c, age >= n.cfg.ReadHold
		}
		return c, age < n.cfg.MaxIsolation
	}
	m := n.alone.replayed.Load()
	if m == nil {
		return c, false
	}
	age, known := n.ageByWallClock(m.Clock())
	return oldCopy{machine: m, now: m.Clock().Add(age), age: age}, known && age < n.cfg.MaxIsolation
}

// ageByWallClock returns how long ago a log entry was written. That is not known if this machine's clock is clearly before the entry.
func (n *Node) ageByWallClock(entry binding.Time) (age time.Duration, known bool) {
	age = readWall(n.deps.Wall()).Sub(entry)
	return max(age, 0), age >= -n.cfg.ClockMaxStep
}

// watchAlone finds out when the node is alone, until ctx ends. If it was never up to date since its start, it then reads its own log.
func (n *Node) watchAlone(ctx context.Context) {
	if n.cfg.MaxIsolation <= 0 {
		return
	}
	for hadLeader := time.Now(); pause(ctx, n.cfg.ProofInterval); {
		if _, leader := n.raft.Load().LeaderWithID(); leader != "" {
			hadLeader = time.Now()
		}
		electionsFail := time.Since(hadLeader) > failedElections*(n.cfg.HeartbeatTimeout+n.cfg.ElectionTimeout)
		if !n.isolated.Load() && !electionsFail || !n.knowsNoBetter(ctx) {
			continue
		}
		n.alone.is.Store(true)
		while, end := context.WithCancel(ctx)
		var replaying sync.WaitGroup
		if _, proven := n.Fresh(); !proven {
			replaying.Go(func() { n.startAlone(while) })
		}
		for pause(ctx, n.cfg.ProofInterval) && n.alone.is.Load() { // freshSince ends it at once
			if !n.knowsNoBetter(ctx) {
				break
			}
		}
		n.alone.is.Store(false)
		end()
		replaying.Wait()
		n.alone.replayed.Store(nil)
	}
}

// knowsNoBetter reports whether nothing speaks against this node's state, and no member that it reaches is up to date.
func (n *Node) knowsNoBetter(ctx context.Context) bool {
	if notready.Has(n.Reasons(), notready.Diverged, notready.Disk, notready.Stopping, notready.Removed, notready.Revoked, notready.Joining, notready.Waiting) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	others := slices.DeleteFunc(n.Members(), func(m Member) bool { return m.ID == n.ID() })
	for d := range n.describeAll(ctx, others) {
		if d.Ready && d.Fresh < n.isolatedAfter() {
			return false
		}
	}
	return n.unprovenFor() >= n.isolatedAfter()
}
