package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/internal/partial"
)

// Fresh returns how long ago the node last confirmed with the leader that it had every committed entry. Fresh returns false if there was no
// such confirmation yet, or if the node has applied different entries than the majority (see Diverged). The age is measured on the node's
// monotonic clock, so changes of wall clocks do not affect it.
func (n *Node) Fresh() (time.Duration, bool) {
	at := n.freshAt.Load()
	if at < 0 || n.divergence() != nil {
		return 0, false
	}
	return n.instant() - time.Duration(at), true
}

// unprovenFor returns the age of the newest proof of freshness or, if there is none, for how long Raft has run.
func (n *Node) unprovenFor() time.Duration {
	return n.instant() - max(time.Duration(n.freshAt.Load()), n.began)
}

// freshSince records that the node had every committed entry at the instant at.
func (n *Node) freshSince(at time.Duration) {
	for {
		old := n.freshAt.Load()
		if old >= int64(at) {
			return
		}
		if n.freshAt.CompareAndSwap(old, int64(at)) {
			return
		}
	}
}

// prove regularly proves that the node is up to date. Until the first proof succeeds, it also retries at each change of the leader.
func (n *Node) prove(ctx context.Context) {
	for {
		changed := n.changed.wait()
		proof, cancel := context.WithTimeout(ctx, indexTimeout)
		asked := n.instant()
		err := n.proveFresh(proof)
		if err == nil {
			if err = n.awaitDocuments(proof); err == nil {
				n.dropAssumedDocuments()
				n.freshSince(asked)
			}
		}
		cancel()
		n.unconfirmed.Store(errors.Is(err, ErrNotFresh))
		if n.rememberRevocation(err == nil); err == nil {
			n.setIsolated(false)
			n.carryTime()
		} else {
			n.checkIsolation(ctx)
		}
		if err == nil && len(n.Reasons()) == 0 {
			n.alone.answer()
			n.readyOnce.Do(func() { close(n.ready) })
		}
		interval := n.cfg.ProofInterval
		if _, proven := n.Fresh(); proven {
			changed = nil
		} else {
			interval = min(interval, retryPause) // a new leader is known a moment before it can confirm reads, and nothing signals when it can
		}
		again := time.NewTimer(interval)
		select {
		case <-changed:
		case <-again.C:
		case <-ctx.Done():
			again.Stop()
			return
		}
		again.Stop()
	}
}

// idleAfter is how long after its last read a node without subscribers is idle. The next read may then wait for one more message of the
// leader, or for Raft's next one if this node is far behind.
const idleAfter = time.Second

// noteRead records a read, so that the node does not count as idle.
func (n *Node) noteRead() { n.busyUntil.Store(int64(n.instant() + idleAfter)) }

// idle reports whether nobody has read from this node for a while, and no subscriber waits for changes.
func (n *Node) idle() bool {
	return int64(n.instant()) > n.busyUntil.Load() && !n.sm.Feed().Awaited()
}

// pendingMembership is a membership that is not known to be committed yet. listed reports whether it includes this node. index is the end of
// the node's log at that time, so the membership's entry is at or below it.
type pendingMembership struct {
	listed bool
	index  uint64
}

// candidacy records whether the newest membership in the log lists this node, and where the log ends. It is called before a read index is
// requested; that index then shows whether the membership is committed.
func (n *Node) candidacy() pendingMembership {
	if n.ClusterID() != "" {
		return pendingMembership{}
	}
	_, listed := n.server(n.ID())
	if !listed {
		return pendingMembership{}
	}
	return pendingMembership{listed: true, index: n.raft.Load().LastIndex()}
}

// confirmMembership saves the cluster's id once the node is proven to be a member: the membership listed it before and after the read, and the
// leader's read index shows that the membership is committed. It returns an error if the log belongs to another cluster.
func (n *Node) confirmMembership(c pendingMembership, ri ReadIndex) error {
	id, known := n.sm.Settings().ClusterID, n.ClusterID()
	switch {
	case id == "" || id == known:
		return nil
	case known != "":
		err := fmt.Errorf("%w: data directory %q belongs to cluster %s, but its log to %s", ErrWrongCluster, n.cfg.DataDir, known, id)
		n.fail(err)
		return err
	}
	if _, listed := n.server(n.ID()); !c.listed || !listed || c.index > ri.Index {
		return nil
	}
	if err := n.setIdentity(func(me *Identity) { me.ClusterID = id }); err != nil {
		n.fail(err)
		return err
	}
	n.hasState.Store(true)
	n.log.Info("node is a member of the cluster", "cluster", id)
	return n.announce()
}

// readyStaleness returns how old the newest proof of freshness may be on a ready node.
func (n *Node) readyStaleness() time.Duration {
	return partial.FreshLimit(n.cfg.MaxStaleness, 2*(n.cfg.HeartbeatTimeout+n.cfg.ElectionTimeout)+n.cfg.ProofInterval)
}

// completeStaleness returns how old the newest proof of freshness may be for a complete answer.
func (n *Node) completeStaleness() time.Duration { return min(n.cfg.MaxStaleness, n.readyStaleness()) }

// sharedCalls shares one answer among all callers that were waiting when its round began. A call during a round waits for the next, because the
// present one may have begun before the call. One of the callers runs the round for all: a goroutine for it would cost more wake-ups than the round
// itself.
type sharedCalls struct {
	ask   func(context.Context) (ReadIndex, error)
	first atomic.Uint32 // selects the voter that proveIndex asks first

	mu   sync.Mutex
	life context.Context // the context of run; nil before run is called
	busy bool            // a round is under way
	next *sharedCall     // the round that waiting callers will share; nil if none waits
}

// sharedCall is one round: a request for a read index, and its answer.
type sharedCall struct {
	turn   chan struct{} // receives a value when one of the waiting callers may start the round
	done   chan struct{}
	answer ReadIndex
	err    error
}

func newSharedCalls(ask func(context.Context) (ReadIndex, error)) *sharedCalls {
	return &sharedCalls{ask: ask}
}

// errAbandoned is returned to the other callers of a round when the context of the caller that ran it has ended.
var errAbandoned = errors.New("round was given up")

// join waits for a Raft read index, from a round of questions that begins after the call.
func (r *sharedCalls) join(ctx context.Context) (ReadIndex, error) {
	for {
		if answer, err := r.share(ctx); err == nil || !errors.Is(err, errAbandoned) {
			return answer, err
		}
	}
}

// share takes part in the next round for a Raft read index.
func (r *sharedCalls) share(ctx context.Context) (ReadIndex, error) {
	r.mu.Lock()
	if r.next == nil {
		r.next = &sharedCall{turn: make(chan struct{}, 1), done: make(chan struct{})}
	}
	mine := r.next
	for r.life == nil || r.busy || r.next != mine {
		r.mu.Unlock()
		select {
		case <-mine.turn:
		case <-mine.done:
			return mine.answer, mine.err
		case <-ctx.Done():
			return ReadIndex{}, fmt.Errorf("wait for read index: %w", context.Cause(ctx))
		}
		r.mu.Lock()
	}
	r.busy, r.next = true, nil
	life := r.life
	r.mu.Unlock()
	r.round(ctx, life, mine)
	if errors.Is(mine.err, errAbandoned) {
		return ReadIndex{}, fmt.Errorf("wait for read index: %w", context.Cause(ctx))
	}
	return mine.answer, mine.err
}

// round asks for a Raft read index, for all callers in c, and then lets the next round begin. It ends with ctx or with life.
func (r *sharedCalls) round(ctx, life context.Context, c *sharedCall) {
	asking, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(life, cancel)
	if life.Err() == nil {
		c.answer, c.err = r.ask(asking)
	}
	stop()
	cancel()
	if life.Err() != nil {
		c.answer, c.err = ReadIndex{}, ErrNotRunning
	} else if c.err != nil && ctx.Err() != nil {
		c.err = errAbandoned
	}
	close(c.done)
	r.mu.Lock()
	r.busy = false
	r.wake()
	r.mu.Unlock()
}

// wake lets one of the callers that wait for the next round begin it. mu is held.
func (r *sharedCalls) wake() {
	if r.next != nil {
		select {
		case r.next.turn <- struct{}{}:
		default:
		}
	}
}

// run lets callers ask for Raft's read indexes until ctx ends; from then on they get ErrNotRunning.
func (r *sharedCalls) run(ctx context.Context) {
	r.mu.Lock()
	r.life = ctx
	r.wake()
	r.mu.Unlock()
	<-ctx.Done()
}
