package read

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/documents"
	"github.com/leasehold/leasehold/cluster/internal/replica"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/internal/survey"
	"github.com/leasehold/leasehold/fsm/watch"
	"github.com/leasehold/leasehold/internal/notfresh"
)

// Machine is what reads need of the state machine.
type Machine interface {
	Wait(ctx context.Context, index uint64) error
	Applied() uint64
	Feed() *watch.Feed
}

// Leader is what reads need of this node's work as leader.
type Leader interface {
	// CommitIndex returns the commit index and the term, or why this node confirms no reads.
	CommitIndex() (contract.ReadIndex, error)
	// NotifyReader makes a follower hear of commits immediately.
	NotifyReader(raft.Server, contract.Reader)
}

// Deps holds the dependencies of a Confirmer. Peers may be nil in a cluster of one node.
type Deps struct {
	Replica   *replica.Replica
	Survey    *survey.Survey
	Documents *documents.Enforcer
	Leader    Leader
	Machine   Machine
	Peers     contract.Peers
}

// Confirmer has both sides of the read index. Its methods may be called from any goroutine.
type Confirmer struct {
	hold      time.Duration
	replica   *replica.Replica
	survey    *survey.Survey
	documents *documents.Enforcer
	leader    Leader
	sm        Machine
	peers     contract.Peers

	asReader    *rounds       // of askIndex
	asLeader    *rounds       // of confirmIndex
	firstVoter  atomic.Uint32 // selects the voter that the leader asks first
	confirmedAt atomic.Int64  // the instant of the newest confirmation; negative: none
	busyUntil   atomic.Int64  // the instant of the last read, plus idleAfter
	goals       []goal        // those that Refresh has not reached yet, oldest first
}

// New returns a Confirmer whose CatchUp waits for at most hold. It starts nothing.
func New(hold time.Duration, d Deps) *Confirmer {
	c := &Confirmer{hold: hold, replica: d.Replica, survey: d.Survey, documents: d.Documents, leader: d.Leader, sm: d.Machine, peers: d.Peers}
	c.confirmedAt.Store(-1)
	c.asReader, c.asLeader = newRounds(c.askIndex), newRounds(c.confirmIndex)
	return c
}

// Run lets callers get read indexes until ctx ends. Before Run they wait, and after it they get ErrNotRunning.
func (c *Confirmer) Run(ctx context.Context) {
	c.asReader.open(ctx)
	c.asLeader.open(ctx)
	<-ctx.Done()
}

// retryStep is by how much the pause between two attempts of CatchUp grows.
const retryStep = 5 * time.Millisecond

// CatchUp waits until the node has a confirmation that it asked for after the call. If the time to hold a read is over first, the error wraps
// ErrNotFresh. Other errors are those of ctx, and of a node that has diverged.
func (c *Confirmer) CatchUp(ctx context.Context) error {
	hold, cancel := context.WithTimeout(ctx, c.hold)
	defer cancel()
	var last error
	for wait := retryStep; ; wait = min(wait+retryStep, routine.RetryPause) { // a new leader is known a moment before it can confirm reads
		changed, over := c.replica.Changed(), hold.Err() != nil
		err := c.confirm(hold)
		if err == nil {
			return nil
		}
		if last == nil || !over { // an attempt after the deadline only reports the timeout: keep the earlier error
			last = err
		}
		if err := c.replica.Divergence(); err != nil {
			return fmt.Errorf("read: %w", err)
		}
		if hold.Err() != nil {
			break
		}
		retry := time.NewTimer(wait)
		select {
		case <-changed:
		case <-retry.C:
		case <-hold.Done():
		}
		retry.Stop()
	}
	if err := context.Cause(ctx); err != nil {
		return fmt.Errorf("read: %w", err)
	}
	return notfresh.With(cmp.Or(notfresh.Of(last), notfresh.NoLeader), fmt.Errorf("read: %w: %w", contract.ErrNotFresh, last))
}

// Refresh makes one attempt to get a confirmation. Unlike a read, it also waits until the newest documents, and no others, are in force. A read
// index that the node reaches too late for one call counts in a later one, so a node that stays some seconds behind is still confirmed.
// Only one goroutine may call Refresh.
func (c *Confirmer) Refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, survey.Timeout)
	defer cancel()
	newest, err := c.askGoal(ctx)
	if err != nil {
		return err
	}
	c.goals = slices.DeleteFunc(c.goals, func(g goal) bool { return newest.asked-g.asked > goalLifetime })
	c.goals = append(c.goals, newest)
	for len(c.goals) > 1 && c.goals[1].Index <= c.sm.Applied() {
		c.goals = slices.Delete(c.goals, 0, 1)
	}
	next := c.goals[0]
	if err := c.reach(ctx, next); err != nil {
		return err
	}
	c.goals = slices.Delete(c.goals, 0, 1)
	if err := c.documents.Wait(ctx); err != nil {
		return err
	}
	c.documents.DropAssumed()
	c.confirmedSince(next.asked)
	return nil
}

// goalLifetime is how far a node may be behind and still count as in touch with the leader.
const goalLifetime = 5 * time.Second

// goal is a read index. A node that has applied it has everything that was committed when it asked.
type goal struct {
	contract.ReadIndex
	asked  time.Duration
	before replica.Candidacy
}

// confirm asks for a read index and waits until it is applied here.
func (c *Confirmer) confirm(ctx context.Context) error {
	g, err := c.askGoal(ctx)
	if err != nil {
		return err
	}
	return c.reach(ctx, g)
}

func (c *Confirmer) askGoal(ctx context.Context) (g goal, err error) {
	g = goal{before: c.replica.Candidacy(), asked: c.replica.Instant()}
	g.ReadIndex, err = c.ReadIndex(ctx)
	return g, err
}

// reach waits until a goal is applied here, and records the confirmation.
func (c *Confirmer) reach(ctx context.Context, g goal) error {
	if err := c.sm.Wait(ctx, g.Index); err != nil {
		return notfresh.With(notfresh.Behind, fmt.Errorf("wait for index %d: %w", g.Index, err))
	}
	if c.documents.InForce() { // otherwise a node that was down would be ready before it enforces the newest documents
		c.confirmedSince(g.asked)
	}
	return c.replica.ConfirmMembership(g.before, g.ReadIndex)
}

// Fresh returns the age of the newest confirmation. It returns false if there is none, or the node has diverged.
func (c *Confirmer) Fresh() (time.Duration, bool) {
	at := c.confirmedAt.Load()
	if at < 0 || c.replica.Divergence() != nil {
		return 0, false
	}
	return c.replica.Instant() - time.Duration(at), true
}

// ConfirmedAt returns the instant of the newest confirmation, or 0 if there is none.
func (c *Confirmer) ConfirmedAt() time.Duration { return time.Duration(max(c.confirmedAt.Load(), 0)) }

// confirmedSince records that the node had every committed entry at the instant at.
func (c *Confirmer) confirmedSince(at time.Duration) {
	for {
		old := c.confirmedAt.Load()
		if old >= int64(at) {
			return
		}
		if c.confirmedAt.CompareAndSwap(old, int64(at)) {
			return
		}
	}
}

// idleAfter is how long after its last read a node without subscribers is idle. The next read may then wait for one more message of the
// leader, or for Raft's next one if this node is far behind.
const idleAfter = time.Second

// NoteRead records a read, so that the node does not count as idle.
func (c *Confirmer) NoteRead() { c.busyUntil.Store(int64(c.replica.Instant() + idleAfter)) }

// idle reports whether nobody has read from this node for a while, and no subscriber waits for changes.
func (c *Confirmer) idle() bool {
	return int64(c.replica.Instant()) > c.busyUntil.Load() && !c.sm.Feed().Awaited()
}
