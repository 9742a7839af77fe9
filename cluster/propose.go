package cluster

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/leasehold/leasehold/cluster/transport"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
)

// entryOverhead is added to the size of each entry in flight, so that the number of small entries is limited too.
const entryOverhead = 1024

// pendingQueue is how many proposals may wait to be settled before Propose waits.
const pendingQueue = 4096

// Pending is a proposal that has been queued for the log. Wait returns its result.
type Pending struct {
	future raft.ApplyFuture
	cost   int64
	done   chan struct{}
	result fsm.Result
	err    error
}

// Done returns a channel that is closed when the proposal has succeeded or failed, so that Wait does not block.
func (p *Pending) Done() <-chan struct{} { return p.done }

// Wait blocks until the entry is committed by a majority and applied on this node, and returns the state machine's result. If Wait returns
// ErrNotLeader or ErrBusy, the entry is certainly not in the log. If Wait returns ErrUnknown, the entry may or may not be in the log. Wait
// also returns ErrUnknown when ctx ends first.
func (p *Pending) Wait(ctx context.Context) (fsm.Result, error) {
	select {
	case <-p.done:
		return p.result, p.err
	case <-ctx.Done():
		return fsm.Result{}, fmt.Errorf("wait for proposal: %w: %w", ErrUnknown, context.Cause(ctx))
	}
}

// proposer puts entries into the log in the order of their stamps.
type proposer struct {
	flight   *semaphore.Weighted
	turn     chan struct{} // held while stamping and queueing: stamps and log have one order
	stamps   *stamper      // guarded by turn; nil while no term is ready
	settle   chan *Pending
	asked    *questions                               // counts each proposal until Raft has answered it
	last     atomic.Int64                             // monotonic instant of the last proposal
	notifier atomic.Pointer[transport.CommitNotifier] // sends the commit index to followers; nil while no term is ready
}

func newProposer(maxInFlight int64, asked *questions) *proposer {
	return &proposer{
		flight: semaphore.NewWeighted(maxInFlight), turn: make(chan struct{}, 1),
		settle: make(chan *Pending, pendingQueue), asked: asked,
	}
}

// Propose writes the cluster time into an entry encoded by package fsm, and queues the entry for the log. It returns without waiting for the
// commit; entries proposed from one goroutine stay in order. The node takes ownership of the slice entry: the caller must not use the slice
// again. Propose blocks while the limit Config.MaxInFlight is reached, and while a newly started leader does not know cluster time.
//
// Errors: ErrNotLeader, ErrBusy, ErrInvalid, ErrNotRunning, or the error of ctx. After any of them the entry is certainly not in the log.
func (n *Node) Propose(ctx context.Context, entry []byte) (*Pending, error) {
	if len(entry) == 0 || len(entry) > n.cfg.MaxEntry {
		return nil, fmt.Errorf("propose: %w: entry of %d octets, want 1 to %d", ErrInvalid, len(entry), n.cfg.MaxEntry)
	}
	for waiting := true; waiting; {
		changed := n.changed.wait()
		if waiting = n.clockOpen.Load() && n.accepting() == nil; waiting {
			select {
			case <-changed:
			case <-ctx.Done():
				return nil, fmt.Errorf("propose: wait for cluster time: %w", context.Cause(ctx))
			}
		}
	}
	return n.propose(ctx, entry, n.timed)
}

// timed returns why Propose takes no entries on this node: nil only for a leader that is ready, and knows the time. Leases that got an old time
// would end as soon as the leader learns the right one.
func (n *Node) timed() error {
	if err := n.accepting(); err != nil {
		return err
	}
	if n.clockOpen.Load() {
		return fmt.Errorf("%w: elected, but cluster time is not known yet", ErrNotLeader)
	}
	return nil
}

// propose is like Propose, but the caller supplies the check whether entries are accepted: the leader's own entries come first in a term.
func (n *Node) propose(ctx context.Context, entry []byte, accepting func() error) (*Pending, error) {
	if err := accepting(); err != nil {
		return nil, fmt.Errorf("propose: %w", err)
	}
	pr := n.proposer
	p := &Pending{cost: min(int64(len(entry))+entryOverhead, n.cfg.MaxInFlight), done: make(chan struct{})}
	if err := pr.flight.Acquire(ctx, p.cost); err != nil {
		return nil, fmt.Errorf("propose: wait for room in flight: %w", err)
	}
	select {
	case pr.turn <- struct{}{}:
	case <-ctx.Done():
		pr.flight.Release(p.cost)
		return nil, fmt.Errorf("propose: wait for turn: %w", context.Cause(ctx))
	}
	defer func() { <-pr.turn }()
	pr.asked.begin()
	err := accepting()
	if err == nil && pr.stamps == nil {
		err = ErrNotLeader
	}
	if err != nil {
		pr.settled(p)
		return nil, fmt.Errorf("propose: %w", err)
	}
	fsm.Seal(entry, pr.stamps.stamp(n.instant()))
	pr.last.Store(int64(n.instant()))
	p.future = n.raft.Load().Apply(entry, n.cfg.RaftStallTimeout)
	pr.settle <- p // settled by a goroutine that outlives every proposal
	return p, nil
}

// accepting returns why this node takes no proposals: nil only for a leader that is ready in its term.
func (n *Node) accepting() error { return n.leads(n.readyTerm.Load()) }

// leading returns why this node cannot propose the leader's own log entries: nil for a leader, even before it is ready to take those of
// others.
func (n *Node) leading() error { return n.leads(n.leadTerm.Load()) }

func (n *Node) leads(term uint64) error {
	switch r := n.raft.Load(); {
	case r == nil:
		return ErrNotRunning
	case n.stopping.Load():
		return fmt.Errorf("%w: the node is stopping", ErrNotLeader)
	case n.divergence() != nil:
		return fmt.Errorf("%w: %w", ErrNotLeader, n.divergence())
	case n.DiskStalled() != nil:
		return fmt.Errorf("%w: its disk has stalled", ErrNotLeader)
	case n.handingOver.Load():
		return fmt.Errorf("%w: the node is handing over leadership", ErrNotLeader)
	case r.State() != raft.Leader:
		return ErrNotLeader
	case term == 0 || r.CurrentTerm() != term:
		return fmt.Errorf("%w: elected, but not ready yet", ErrNotLeader)
	}
	return nil
}

// instant is the monotonic time since the node was opened.
func (n *Node) instant() time.Duration { return time.Since(n.origin) }

// run waits until Raft has decided each proposal, in order, until stop is closed and none is left.
func (pr *proposer) run(stop <-chan struct{}) {
	for {
		select {
		case p := <-pr.settle:
			pr.finish(p)
		case <-stop:
			for {
				select {
				case p := <-pr.settle:
					pr.finish(p)
				default:
					return
				}
			}
		}
	}
}

// finish waits until Raft has decided the proposal p. Raft answers every future while it runs: with the result, or when it loses
// leadership.
func (pr *proposer) finish(p *Pending) {
	if err := p.future.Error(); err != nil {
		p.err = fmt.Errorf("propose: %w", proposalError(err))
	} else if r, ok := p.future.Response().(fsm.Result); ok {
		p.result = r
		if h := pr.notifier.Load(); h != nil {
			h.Notify()
		}
	} else {
		p.err = fmt.Errorf("propose: %w: unexpected answer of the state machine: %T", ErrUnknown, p.future.Response())
	}
	close(p.done)
	pr.settled(p)
}

// nearlyAll is how many entries a follower may lack and still hear of commits immediately: about as many as are usually on their way to it.
const nearlyAll = 64

// notifyReader adds a server to those that hear of commits immediately, if its log is nearly complete: see CommitNotifier.Follow.
func (pr *proposer) notifyReader(s raft.Server, by Reader) {
	if h := pr.notifier.Load(); h != nil {
		h.Follow(s.ID, s.Address, by.LastIndex+nearlyAll, by.Idle)
	}
}

// settled notes that Raft has answered a proposal, which makes room for others (Config.MaxInFlight).
func (pr *proposer) settled(p *Pending) {
	pr.flight.Release(p.cost)
	pr.asked.end()
}

// begin lets a new leader propose; the clock of its term begins at start.
func (pr *proposer) begin(start binding.Time, at time.Duration) {
	pr.turn <- struct{}{}
	pr.stamps = newStamper(start, at)
	<-pr.turn
}

// adjust changes the clock that stamps the log entries of this leader's term, if there is one.
func (pr *proposer) adjust(change func(*stamper)) {
	pr.turn <- struct{}{}
	defer func() { <-pr.turn }()
	if pr.stamps != nil {
		change(pr.stamps)
	}
}

// end takes no more proposals, because the leader's term has ended.
func (pr *proposer) end() {
	pr.turn <- struct{}{}
	pr.stamps = nil
	<-pr.turn
}

// broadcast wakes all goroutines that wait for a change.
type broadcast struct {
	mu sync.Mutex
	ch chan struct{}
}

func newBroadcast() *broadcast { return &broadcast{ch: make(chan struct{})} }

// wait returns a channel that the next notify closes. Get the channel first, then check the state, then wait on the channel.
func (b *broadcast) wait() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.ch
}

// notify wakes all waiting goroutines.
func (b *broadcast) notify() {
	b.mu.Lock()
	defer b.mu.Unlock()
	close(b.ch)
	b.ch = make(chan struct{})
}
