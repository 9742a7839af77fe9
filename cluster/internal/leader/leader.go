package leader

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/clustertime"
	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/documents"
	"github.com/leasehold/leasehold/cluster/internal/replica"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/internal/survey"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/notfresh"
)

// Config is the part of cluster.Config that a leader needs. The fields are documented there.
type Config struct {
	RaftStallTimeout, ReadHold                                     time.Duration
	ProofInterval, TickInterval, AdmitInterval, CheckpointInterval time.Duration
	OutageGap, AwaitAgents, AwaitBatch, AwaitNews                  time.Duration
	MaintainLimit                                                  uint32
	MaxInFlight                                                    int64
	MaxEntry                                                       int
	ServerDUID                                                     []byte
	CatchUp                                                        time.Duration

	FreshFor       time.Duration // for how long after its last confirmation a node is ready
	IsolatedWithin time.Duration // how soon a node that nobody answers knows that it is isolated
}

// Machine is what a leader needs of the state machine.
type Machine interface {
	Applied() uint64
	View() *store.View
	Clock() binding.Time
	Settings() fsm.Settings
	MaintenanceDue() bool
	Level() uint32
	MaxLevel() uint32
	Checkpoint() (c fsm.Checkpoint, due bool)
	Ended() binding.Time
	Sources() []fsm.SourceState
}

// Deps holds the dependencies of a Leader.
type Deps struct {
	Replica   *replica.Replica
	Survey    *survey.Survey
	Time      *clustertime.Keeper
	Documents *documents.Enforcer
	Machine   Machine
	Logger    *slog.Logger
	// Feeders is cluster.Deps.Feeders. If it is nil, the leader awaits nothing but the clock.
	Feeders func(source string, awaitsAgents bool) (connected, current bool)
}

// Leader leads the cluster whenever Raft elects this node. Its methods may be called from any goroutine, also while another node leads.
type Leader struct {
	cfg       Config
	replica   *replica.Replica
	survey    *survey.Survey
	time      *clustertime.Keeper
	documents *documents.Enforcer
	sm        Machine
	log       *slog.Logger
	feeders   func(source string, awaitsAgents bool) (connected, current bool)
	sources   *sources

	current atomic.Pointer[term] // nil while another node leads
	queue   *queue
	editing chan struct{} // full while a document is changed

	calledAt atomic.Int64 // the instant of the last NoteCall
	gaveWay  atomic.Int32 // how often watchReach has handed over since leases last reached this node
}

// New returns a Leader. It starts nothing.
func New(cfg Config, d Deps) *Leader {
	return &Leader{cfg: cfg, replica: d.Replica, survey: d.Survey, time: d.Time, documents: d.Documents, sm: d.Machine, log: d.Logger,
		feeders: d.Feeders, sources: &sources{cfg, d.Machine}, queue: newQueue(cfg.MaxInFlight, d.Replica.Requests()), editing: make(chan struct{}, 1)}
}

// Run leads each term for which Raft elects this node, until ctx ends. It also calls duty in each term, once the leader is ready. duty must
// return when its context ends.
func (l *Leader) Run(ctx context.Context, duty func(context.Context)) {
	stop := func() {}
	defer func() { stop() }()
	for {
		select {
		case leads := <-l.replica.Leadership():
			stop()
			stop = func() {}
			if leads {
				stop = l.startTerm(ctx, duty)
			}
			l.replica.Notify()
		case <-ctx.Done():
			return
		}
	}
}

// startTerm starts the leader's work in a goroutine. The returned function stops the work and waits for it.
func (l *Leader) startTerm(ctx context.Context, duty func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for l.lead(ctx, duty) {
			l.log.Warn("the leader has been paused; it goes on as after an outage", "paused_for", l.idleFor().Round(time.Second))
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// lead makes a term, does its work, and drops it. It returns true if the term must begin again: see wasPaused.
func (l *Leader) lead(ctx context.Context, duty func(context.Context)) (again bool) {
	number, ok := l.applyEarlierTerms(ctx)
	if !ok {
		return false
	}
	t := l.newTerm(number)
	l.current.Store(t)
	defer func() {
		l.current.Store(nil)
		l.queue.flush() // an entry with this term's time must not get behind the next term's barrier
		l.replica.Notify()
	}()
	t.run(ctx, duty)
	return ctx.Err() == nil && t.wasPaused()
}

// applyEarlierTerms waits until everything of earlier terms is applied here: until a barrier began and ended in one term.
func (l *Leader) applyEarlierTerms(ctx context.Context) (number uint64, ok bool) {
	r := l.replica.Raft()
	for {
		number := r.CurrentTerm()
		err := l.replica.Ask(ctx, func(r *raft.Raft) raft.Future { return r.Barrier(l.cfg.RaftStallTimeout) })
		if err == nil && r.State() == raft.Leader && r.CurrentTerm() == number {
			return number, true
		}
		if ctx.Err() != nil || l.replica.Stopping() {
			return 0, false
		}
		l.log.Warn("the new leader has not applied all earlier entries yet; retrying", "term", number, "error", err)
		if !routine.Pause(ctx, routine.RetryPause) {
			return 0, false
		}
	}
}

// Accepting returns nil if this node is a leader that is ready, and otherwise why it is not.
func (l *Leader) Accepting() error { return l.leads(l.current.Load(), ready) }

// leads returns nil if this node still leads in the term t, and t has reached the stage. t may be nil.
func (l *Leader) leads(t *term, needed stage) error {
	switch r := l.replica.Raft(); {
	case r == nil:
		return contract.ErrNotRunning
	case l.replica.Stopping():
		return fmt.Errorf("%w: the node is stopping", contract.ErrNotLeader)
	case l.replica.Divergence() != nil:
		return fmt.Errorf("%w: %w", contract.ErrNotLeader, l.replica.Divergence())
	case l.replica.DiskStalled() != nil:
		return fmt.Errorf("%w: its disk has stalled", contract.ErrNotLeader)
	case l.replica.HandingOver():
		return fmt.Errorf("%w: the node is handing over leadership", contract.ErrNotLeader)
	case r.State() != raft.Leader:
		return contract.ErrNotLeader
	case !t.hasReached(needed) || t.wasPaused() || r.CurrentTerm() != t.number:
		return fmt.Errorf("%w: elected, but not ready yet", contract.ErrNotLeader)
	}
	return nil
}

// CommitIndex returns the leader's commit index and term, if it may confirm reads. A majority must still confirm that the term is the newest.
func (l *Leader) CommitIndex() (contract.ReadIndex, error) {
	r := l.replica.Raft()
	if r == nil {
		return contract.ReadIndex{}, contract.ErrNotRunning
	}
	// Raft on a stalled disk never steps down. Voters that return after an outage would confirm its term, although it has taken no lease since.
	if err := cmp.Or(l.replica.Divergence(), l.replica.DiskStalled()); err != nil {
		return contract.ReadIndex{}, fmt.Errorf("%w: %w", contract.ErrNotLeader, err)
	}
	t := l.current.Load()
	isReady, a := t.hasReached(ready) && !t.wasPaused(), t.awaits()
	undecided := a.what == theClock || a.what == theList // no node can tell yet which leases have run out
	if !isReady || r.State() != raft.Leader || r.CurrentTerm() != t.number || undecided {
		return contract.ReadIndex{}, fmt.Errorf("%w, or not ready yet", contract.ErrNotLeader)
	}
	if a.what == theAgents {
		return contract.ReadIndex{}, notfresh.With(notfresh.Restored, fmt.Errorf("%w: %s", contract.ErrNotFresh, a.agents.why))
	}
	return contract.ReadIndex{Index: r.CommitIndex(), Term: t.number}, nil // read after the checks: before the node led, it knew of fewer commits
}

// nearlyAll is how many entries a follower may lack and still hear of commits immediately: about as many as are usually on their way to it.
const nearlyAll = 64

// NotifyReader adds a server to those that hear of commits immediately, if its log is nearly complete: see transport.CommitNotifier.Follow.
func (l *Leader) NotifyReader(s raft.Server, by contract.Reader) {
	if t := l.current.Load(); t != nil {
		if h := t.notifier.Load(); h != nil {
			h.Follow(s.ID, s.Address, by.LastIndex+nearlyAll, by.Idle)
		}
	}
}
