package leader

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/replica"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
)

// EntryOverhead is added to the size of each entry in flight, so that the number of small entries is limited too.
const EntryOverhead = 1024

// pendingQueue is how many proposals may wait for Raft's answer before Propose waits.
const pendingQueue = 4096

// Pending is a proposal that has been queued for the log. Wait returns its result.
type Pending struct {
	future raft.ApplyFuture
	term   *term
	cost   int64
	done   chan struct{}
	result fsm.Result
	err    error
}

// Done returns a channel that is closed when the proposal has succeeded or failed, so that Wait does not block.
func (p *Pending) Done() <-chan struct{} { return p.done }

func (p *Pending) isDone() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// Wait blocks until the entry is committed by a majority and applied on this node, and returns the state machine's result. If Wait returns
// ErrNotLeader or ErrBusy, the entry is certainly not in the log. If Wait returns ErrUnknown, the entry may or may not be in the log. Wait
// also returns ErrUnknown when ctx ends first.
func (p *Pending) Wait(ctx context.Context) (fsm.Result, error) {
	select {
	case <-p.done:
		return p.result, p.err
	case <-ctx.Done():
		return fsm.Result{}, fmt.Errorf("wait for proposal: %w: %w", contract.ErrUnknown, context.Cause(ctx))
	}
}

// Propose stamps an entry with the time, and queues it for the log. It waits while the term awaits the clock: leases that got an old time would
// end as soon as the leader learns the right one. cluster.Node.Propose has the errors.
func (l *Leader) Propose(ctx context.Context, entry []byte) (*Pending, error) {
	if len(entry) == 0 || len(entry) > l.cfg.MaxEntry {
		return nil, fmt.Errorf("propose: %w: entry of %d octets, want 1 to %d", contract.ErrInvalid, len(entry), l.cfg.MaxEntry)
	}
	for {
		changed := l.replica.Changed()
		if t := l.current.Load(); t.awaits().what != theClock || l.leads(t, ready) != nil {
			return l.propose(ctx, entry, l.takesLeases)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, fmt.Errorf("propose: wait for cluster time: %w", context.Cause(ctx))
		}
	}
}

// takesLeases returns nil if the term t is ready, and knows the time.
func (l *Leader) takesLeases(t *term) error {
	if err := l.leads(t, ready); err != nil {
		return err
	}
	if t.awaits().what == theClock {
		return fmt.Errorf("%w: elected, but cluster time is not known yet", contract.ErrNotLeader)
	}
	return nil
}

// Time returns the cluster time that a lease would get now, or 0 if this node does not lead or does not know it yet.
func (l *Leader) Time() binding.Time {
	if t := l.current.Load(); t != nil && t.awaits().what != theClock {
		return t.clock.Stamp()
	}
	return 0
}

// takesOwnEntries returns nil if the leader may propose its own entries in the term t. They come before those of others.
func (l *Leader) takesOwnEntries(t *term) error { return l.leads(t, stamping) }

// commit proposes an entry that the leader itself has made, and waits for the result.
func (l *Leader) commit(ctx context.Context, entry []byte) (fsm.Result, error) {
	p, err := l.propose(ctx, entry, l.takesOwnEntries)
	if err != nil {
		return fsm.Result{}, err
	}
	r, err := p.Wait(ctx)
	if err != nil {
		return fsm.Result{}, err
	}
	return r, r.Err
}

// propose queues an entry if takes has nothing against the current term. It asks again after it has waited for room and for its turn.
func (l *Leader) propose(ctx context.Context, entry []byte, takes func(*term) error) (*Pending, error) {
	if err := takes(l.current.Load()); err != nil {
		return nil, fmt.Errorf("propose: %w", err)
	}
	q := l.queue
	p := &Pending{cost: min(int64(len(entry))+EntryOverhead, l.cfg.MaxInFlight), done: make(chan struct{})}
	if err := q.flight.Acquire(ctx, p.cost); err != nil {
		return nil, fmt.Errorf("propose: wait for room in flight: %w", err)
	}
	select {
	case q.turn <- struct{}{}:
	case <-ctx.Done():
		q.flight.Release(p.cost)
		return nil, fmt.Errorf("propose: wait for turn: %w", context.Cause(ctx))
	}
	defer func() { <-q.turn }()
	q.requests.Begin()
	p.term = l.current.Load()
	if err := takes(p.term); err != nil {
		q.release(p)
		return nil, fmt.Errorf("propose: %w", err)
	}
	fsm.Seal(entry, p.term.clock.Stamp())
	q.last.Store(int64(l.replica.Instant()))
	p.future = l.replica.Raft().Apply(entry, l.cfg.RaftStallTimeout)
	q.pending <- p // FinishProposals outlives every proposal
	return p, nil
}

// idleFor returns the time since the last proposal.
func (l *Leader) idleFor() time.Duration {
	return l.replica.Instant() - time.Duration(l.queue.last.Load())
}

// FinishProposals gives each proposal Raft's answer, in order, until stop is closed and none is left.
func (l *Leader) FinishProposals(stop <-chan struct{}) {
	for q := l.queue; ; {
		select {
		case p := <-q.pending:
			q.finish(p)
		case <-stop:
			for len(q.pending) > 0 {
				q.finish(<-q.pending)
			}
			return
		}
	}
}

// queue has the proposals that Raft has not answered. They may outlast their term.
type queue struct {
	flight   *semaphore.Weighted // octets of Config.MaxInFlight
	turn     chan struct{}       // full while an entry is stamped and queued, so that the log has the order of the stamps
	pending  chan *Pending
	requests *replica.Requests
	last     atomic.Int64 // the instant of the last proposal
}

func newQueue(maxInFlight int64, requests *replica.Requests) *queue {
	return &queue{flight: semaphore.NewWeighted(maxInFlight), turn: make(chan struct{}, 1), pending: make(chan *Pending, pendingQueue), requests: requests}
}

// finish waits until Raft has decided the proposal p. Raft answers every future while it runs: with the result, or when it loses
// leadership.
func (q *queue) finish(p *Pending) {
	if err := p.future.Error(); err != nil {
		p.err = fmt.Errorf("propose: %w", replica.ProposalError(err))
	} else if r, ok := p.future.Response().(fsm.Result); ok {
		p.result = r
		if h := p.term.notifier.Load(); h != nil {
			h.Notify()
		}
	} else {
		p.err = fmt.Errorf("propose: %w: unexpected answer of the state machine: %T", contract.ErrUnknown, p.future.Response())
	}
	close(p.done)
	q.release(p)
}

// release makes room for other proposals, and lets a node that is stopping go on.
func (q *queue) release(p *Pending) {
	q.flight.Release(p.cost)
	q.requests.End()
}

// flush waits until the entry that is being stamped, if any, is in Raft's queue.
func (q *queue) flush() {
	q.turn <- struct{}{}
	<-q.turn
}
