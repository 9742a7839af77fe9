package cluster

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/transport"
	"github.com/leasehold/leasehold/fsm"
)

// retryPause is the pause between two attempts, such as those of a new leader to get ready.
const retryPause = 50 * time.Millisecond

// followLeadership starts the leader's work when Raft makes this node leader and ends it when it no longer is.
func (n *Node) followLeadership(ctx context.Context, notify <-chan bool) {
	stop := func() {}
	defer func() { stop() }()
	for {
		select {
		case leader := <-notify:
			stop()
			stop = func() {}
			if leader {
				stop = n.startTerm(ctx)
			}
			n.changed.notify()
		case <-ctx.Done():
			return
		}
	}
}

// startTerm starts the leader's work in a goroutine. The returned function stops the work and waits for it.
func (n *Node) startTerm(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		n.lead(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}

// lead does the leader's work of one term. Others may propose and ask for read indexes only after the term's first entry is
// applied: the state machine does not get Raft's own entries at the beginning of a term, so a read index taken there would
// be one that no state machine ever reaches.
func (n *Node) lead(ctx context.Context) {
	term, ok := n.getReady(ctx)
	if !ok {
		return
	}
	defer func() {
		n.readyTerm.Store(0)
		n.leadTerm.Store(0)
		n.proposer.end()
		n.changed.notify()
	}()
	settled := n.beginClock(ctx)
	n.leadTerm.Store(term)
	if !n.found(ctx) || !n.openTerm(ctx) || n.awaitDocuments(ctx) != nil { // the leader judges callers by the newest revocations
		return
	}
	var work sync.WaitGroup
	work.Go(func() { n.notifyCommits(ctx, term) })
	n.readyTerm.Store(term)
	n.changed.notify()
	n.log.Info("node leads the cluster", "term", term)
	work.Go(func() { n.keepClock(ctx, settled) })
	work.Go(func() { n.followOutage(ctx) })
	work.Go(func() { n.maintain(ctx) })
	work.Go(func() { n.admit(ctx) })
	work.Go(func() { n.raiseLevel(ctx) })
	work.Go(func() { n.keepCheckpoints(ctx) })
	work.Wait()
}

// notifyCommits notifies followers that have readers of each commit of the term immediately, until ctx ends.
func (n *Node) notifyCommits(ctx context.Context, term uint64) {
	r := n.raft.Load()
	addr, _ := r.LeaderWithID()
	l := transport.Leader{Cluster: n.cfg.ClusterName, ID: raft.ServerID(n.ID()), Address: addr, Term: term, TLS: n.deps.TLS, Names: n.deps.Names}
	h, err := transport.NewCommitNotifier(l, committedIn(r, term), n.deps.Intercept, n.log, n.raftLogger())
	if err == nil {
		n.proposer.notifier.Store(h)
		err = h.Run(ctx)
		n.proposer.notifier.Store(nil)
	}
	if err != nil {
		n.log.Warn("cannot tell followers of commits immediately; Raft tells them up to 20 ms later", "error", err)
	}
}

// committedIn returns how far the log is committed while Raft is in the term that this node leads, and 0 afterwards. A node that has lost leadership
// may hear of a later term's commits before its work as leader has ended. It must not pass them on as its own: a follower that is still in the old
// term may have another entry at that index, which was never committed, and would apply it.
func committedIn(r *raft.Raft, term uint64) func() uint64 {
	return func() uint64 {
		index := r.CommitIndex() // read first: Raft is in a later term before it hears of that term's commits
		if r.CurrentTerm() != term {
			return 0
		}
		return index
	}
}

// openTerm proposes the time as the term's first entry. false: the term ended first.
func (n *Node) openTerm(ctx context.Context) bool {
	for {
		limit := n.maintainLimit()
		r, err := n.proposeAndWait(ctx, fsm.AppendTick(nil, limit))
		if err == nil {
			if limit > 0 {
				n.ticked(ctx, r)
			}
			return true
		}
		n.log.Debug("cannot commit the first entry of the term yet; retrying", "error", err)
		if !pause(ctx, retryPause) {
			return false
		}
	}
}

// getReady waits until everything of earlier terms is applied here: until a barrier began and ended in one term.
func (n *Node) getReady(ctx context.Context) (term uint64, ok bool) {
	r := n.raft.Load()
	for {
		term := r.CurrentTerm()
		err := n.ask(ctx, func(r *raft.Raft) raft.Future { return r.Barrier(n.cfg.RaftStallTimeout) })
		if err == nil && r.State() == raft.Leader && r.CurrentTerm() == term {
			return term, true
		}
		if ctx.Err() != nil || n.stopping.Load() {
			return 0, false
		}
		n.log.Warn("the new leader has not applied all earlier entries yet; retrying", "term", term, "error", err)
		if !pause(ctx, retryPause) {
			return 0, false
		}
	}
}

// found proposes the cluster's settings if there are none yet. They are the first entry of a cluster's life. false: the term
// ended first.
func (n *Node) found(ctx context.Context) bool {
	for n.sm.Settings().ClusterID == "" {
		s := fsm.Settings{ClusterID: uuid.NewString(), ServerDUID: n.cfg.ServerDUID, CatchUp: n.cfg.CatchUp}
		if len(s.ServerDUID) == 0 {
			s.ServerDUID = newServerDUID()
		}
		if err := n.proposeSettings(ctx, s); err != nil && ctx.Err() == nil {
			n.log.Warn("cannot save the settings of the new cluster yet; retrying", "error", err)
		} else if err == nil {
			n.log.Info("created cluster", "cluster", s.ClusterID, "server_duid", fmt.Sprintf("%x", s.ServerDUID))
			return true
		}
		if !pause(ctx, retryPause) {
			return false
		}
	}
	return true
}

// newServerDUID makes the DUID by which all nodes of a new cluster answer relays: a DUID-UUID (RFC 6355), which is type 4 and a UUID.
func newServerDUID() []byte {
	u := uuid.New()
	return append([]byte{0, 4}, u[:]...)
}

func (n *Node) proposeSettings(ctx context.Context, s fsm.Settings) error {
	entry, err := fsm.AppendSettings(nil, s)
	if err != nil {
		return fmt.Errorf("encode settings: %w", err)
	}
	_, err = n.proposeAndWait(ctx, entry)
	return err
}

// proposeAndWait proposes an entry that the leader itself has made, and waits for the result.
func (n *Node) proposeAndWait(ctx context.Context, entry []byte) (fsm.Result, error) {
	p, err := n.propose(ctx, entry, n.leading)
	if err != nil {
		return fsm.Result{}, err
	}
	r, err := p.Wait(ctx)
	if err != nil {
		return fsm.Result{}, err
	}
	return r, r.Err
}

// maintain proposes ticks. It proposes one when the log has been idle for a while, so that cluster time advances. It proposes them repeatedly
// while bindings are due to be expired, swept or pruned. After each such tick it pauses for as long as the tick took: otherwise a slightly
// slower follower would fall ever further behind, and its relays would wait.
func (n *Node) maintain(ctx context.Context) {
	for {
		n.awaitAgents(ctx)
		idle := n.instant() - time.Duration(n.proposer.last.Load())
		rest, began := max(n.cfg.TickInterval-idle, n.cfg.TickInterval/4), n.instant()
		if (idle >= n.cfg.TickInterval || n.sm.MaintenanceDue()) && n.tick(ctx) {
			rest = min(n.instant()-began, rest)
		}
		if ctx.Err() != nil || !pause(ctx, rest) {
			return
		}
	}
}

// tick proposes the cluster time. That also ends expired leases, unless the leader still waits for agents to report renewals (see overdue). It returns
// true if more leases are to be ended.
func (n *Node) tick(ctx context.Context) (more bool) {
	limit := n.maintainLimit()
	r, err := n.proposeAndWait(ctx, fsm.AppendTick(nil, limit))
	if err != nil {
		if ctx.Err() == nil {
			n.log.Debug("cannot commit the cluster time; retrying", "error", err)
			pause(ctx, retryPause)
		}
		return false
	}
	if limit > 0 {
		n.ticked(ctx, r)
	}
	return r.More
}
