package cluster

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/partial"
)

// A node is alone if it cannot prove that it is up to date. It then hands over the leases that it has, whoever else is ready: it cannot know
// whom a router reaches. This file decides when. DESIGN.md, Partial answers, has the reasons.

var _ partial.Node = (*Node)(nil)

// failedElections is for how many elections a starting node may get nothing from a leader, although a majority answers it, before it reads its
// own log. That happens if only the port of Raft is closed, or large packets are lost.
const failedElections = 5

// aloneState is what a node needs to give partial answers.
type aloneState struct {
	revoked    atomic.Pointer[storage.CertificateID] // the own certificate, if nodes have refused it since the last proof of freshness
	unusable   atomic.Pointer[partial.Refusal]       // why replayed could not be built
	replayed   atomic.Pointer[fsm.FSM]               // the state of a node that has started alone, apart from Raft's; else nil
	serverDUID atomic.Pointer[[]byte]                // from replayed; kept, because Raft's state may get it later than relays need it

	mu        sync.Mutex  // held while Deps.AssumeDocuments is called
	assumes   atomic.Bool // whether the documents of replayed are in force
	caughtUp  bool        // whether Raft's state has caught up since the start; guarded by mu
	answering chan struct{}
	answer    func() // closes answering, once
}

// Answering returns a channel that is closed when the node knows the server DUID and enforces the cluster's documents, so that relays may be
// let in. That is when it is ready for the first time, or has started alone and read its log.
func (n *Node) Answering() <-chan struct{} { return n.alone.answering }

// AnswersAlone reports whether the node gives partial answers just now.
func (n *Node) AnswersAlone() bool {
	return n.copyAlone().Left > 0
}

// ViewAlone returns the leases that this node has, if it gives partial answers; otherwise nil. It does not wait. The caller must release the
// view. See Config.MaxIsolation.
func (n *Node) ViewAlone() partial.View {
	c := n.copyAlone()
	if c.Left == 0 {
		return nil
	}
	return &aloneView{View: c.machine.View(), now: c.now, taken: time.Now(), status: c.Status, recent: c.recent}
}

// PartialStatus says whether the node gives partial answers, for how long, or why not.
func (n *Node) PartialStatus() partial.Status { return n.copyAlone().Status }

// ServedView returns the state from which the node answers relays, however old it is. After a start alone, that is newer than
// StaleView. The caller must release the view.
func (n *Node) ServedView() *store.View {
	if m := n.alone.replayed.Load(); m != nil {
		return m.View()
	}
	return n.sm.View()
}

// Replayed returns the state that the node has read from its own log after its start, and the time by which it answers from it. It returns nil
// if the node answers from Raft's state. The caller must only read.
func (n *Node) Replayed() (*fsm.FSM, binding.Time) {
	m := n.alone.replayed.Load()
	if m == nil {
		return nil, 0
	}
	return m, m.Clock().Add(n.ageOf(m.Clock()))
}

// oldCopy is the state from which a node answers alone.
type oldCopy struct {
	partial.Status
	machine interface{ View() *store.View }
	now     binding.Time
	recent  bool // see partial.View
}

// copyAlone returns the zero value if the node is not alone.
func (n *Node) copyAlone() (c oldCopy) {
	age, proven := n.Fresh()
	// An isolated node would wait for ReadHold in vain, so it begins as soon as that wait can no longer end with a complete answer.
	if proven && age <= n.readyStaleness() && (!n.isolated.Load() || age+n.cfg.ReadHold <= n.completeStaleness()) {
		return c
	}
	limit, m := n.cfg.MaxIsolation, n.alone.replayed.Load()
	switch c.Refusal = n.refusalOfPartial(); {
	case c.Refusal != "":
		return c
	case proven:
		if n.cfg.MaxStaleness > n.readyStaleness() {
			// If a majority answers, other nodes are ready, and a router that got success would not ask them.
			c.recent, limit = age <= n.cfg.MaxStaleness && n.isolated.Load(), max(limit, n.cfg.MaxStaleness)
		}
		c.machine, c.now, c.Age = n.sm, n.Now(), age
	case m != nil:
		c.Age = n.ageOf(m.Clock())
		c.machine, c.now = m, m.Clock().Add(c.Age)
	case limit > 0:
		c.Refusal = *cmp.Or(n.alone.unusable.Load(), new(partial.Starting))
		return c
	}
	switch {
	case limit <= 0:
		c.Refusal = partial.TurnedOff
	case c.Age >= limit:
		c.Refusal = partial.TooOld
	default:
		c.Left = limit - c.Age
	}
	return c
}

// refusalOfPartial returns what the node knows against its own state, or "".
func (n *Node) refusalOfPartial() partial.Refusal {
	_, member := n.server(n.ID())
	switch {
	case n.divergence() != nil:
		return partial.Damaged
	case n.raft.Load() == nil:
		return partial.Starting
	case n.ClusterID() == "":
		return partial.NeverReady
	case n.removed.Load() || !member:
		return partial.Removed
	case n.isRevoked():
		return partial.Revoked
	case n.unconfirmed.Load() || n.overdue.Load() != nil:
		return partial.Restored
	}
	return ""
}

// ageOf returns how long ago the newest entry of the log was written, which was before the node's start. So a wall clock that is behind costs
// only the time for which the node was down.
func (n *Node) ageOf(entry binding.Time) time.Duration {
	return max(readWall(n.deps.Wall()).Sub(entry), n.instant())
}

// watchStart makes the node read its own log if it cannot catch up after its start. It returns when the node is up to date, or ctx ends.
func (n *Node) watchStart(ctx context.Context) {
	if n.cfg.MaxIsolation <= 0 {
		return
	}
	while, end := context.WithCancel(ctx)
	var replaying sync.WaitGroup
	var begin sync.Once
	var progress uint64
	for moved := time.Now(); pause(ctx, n.cfg.ProofInterval); {
		if _, proven := n.Fresh(); proven {
			break
		}
		if now := n.sm.Applied() + n.storage.SnapshotProgress(); now != progress || n.restoring.Load() {
			progress, moved = now, time.Now()
		}
		isStuck := time.Since(moved) > failedElections*(n.cfg.HeartbeatTimeout+n.cfg.ElectionTimeout)
		if (isStuck || n.isolated.Load()) && n.refusalOfPartial() == "" {
			begin.Do(func() { replaying.Go(func() { n.startAlone(while) }) })
		}
	}
	end()
	replaying.Wait()
	n.alone.replayed.Store(nil)
}

// isRevoked reports whether other nodes have refused this node's certificate since it was last up to date.
func (n *Node) isRevoked() bool {
	if n.deps.TLS == nil {
		return false
	}
	refused := n.alone.revoked.Load()
	return n.deps.TLS.OwnRevoked() || refused != nil && *refused == storage.IDOf(n.deps.TLS.Certificate())
}

// rememberRevocation is called after each attempt to prove freshness. The refusals of other nodes end when these go away, so the data directory
// keeps them, until the node is up to date again.
func (n *Node) rememberRevocation(proven bool) {
	var own *storage.CertificateID
	switch {
	case n.deps.TLS == nil:
		return
	case !proven && n.unprovenFor() >= n.isolatedAfter() && n.deps.TLS.OwnRevoked():
		own = new(storage.IDOf(n.deps.TLS.Certificate()))
	case !proven:
		return
	}
	if before := n.alone.revoked.Swap(own); before == own || before != nil && own != nil && *before == *own {
		return
	}
	if err := storage.SaveRevoked(n.cfg.DataDir, own); err != nil {
		n.log.Warn("after a restart, this node will not know whether its certificate is revoked", "error", err)
	}
}
