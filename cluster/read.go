package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/transport"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/notfresh"
)

// indexTimeout bounds one round of ReadIndex.
const indexTimeout = 2 * time.Second

// View returns a view that includes every entry committed before the call. It asks the leader for its commit index (the "read index"), and
// waits until this node has applied the log up to that index. The caller must release the view.
//
// Without a leader, View waits up to Config.ReadHold. After that, View still succeeds if the node was confirmed to be up to date at most
// Config.MaxStaleness ago, and that is no longer than 10 s or an election; otherwise View returns ErrNotFresh. View returns the error of ctx if
// ctx ends first, and fsm.ErrDiverged if the node has applied different entries than the majority (see Diverged).
func (n *Node) View(ctx context.Context) (binding.View, error) { return n.History(ctx) }

// History is like View, but the result also gives access to the changes in log order.
func (n *Node) History(ctx context.Context) (binding.History, error) {
	n.noteRead()
	if err := n.catchUp(ctx); err != nil {
		return nil, err
	}
	return n.servableView()
}

// Latest returns this node's current state and history of changes, without asking the leader. The caller must call Fresh afterwards to check
// that the state is recent enough to serve, and must release the result.
func (n *Node) Latest() binding.History { return n.sm.View() }

// Feed returns the stream of lease changes that this node applies. A change appears in the stream only after new views include that change.
func (n *Node) Feed() binding.Feed {
	n.noteRead() // keeps the node from counting as idle while its subscribers are busy, not waiting
	return n.sm.Feed()
}

// StaleView returns this node's current state, however old it is, without asking the leader. The caller must release the view.
func (n *Node) StaleView() *store.View { return n.sm.View() }

// catchUp waits until this node's state is new enough to answer from.
func (n *Node) catchUp(ctx context.Context) error {
	hold, cancel := context.WithTimeout(ctx, n.cfg.ReadHold)
	defer cancel()
	var last error
	for wait := lossInterval; ; wait = min(wait+lossInterval, retryPause) { // a new leader is known a moment before it can confirm reads
		changed, over := n.changed.wait(), hold.Err() != nil
		err := n.proveFresh(hold)
		if err == nil {
			return nil
		}
		if last == nil || !over { // an attempt after the deadline only reports the timeout: keep the earlier error
			last = err
		}
		if err := n.divergence(); err != nil {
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
	if age, ok := n.Fresh(); ok && age <= n.completeStaleness() && !n.removed.Load() {
		return nil
	}
	return notfresh.With(cmp.Or(notfresh.Of(last), notfresh.NoLeader), fmt.Errorf("read: %w: %w", ErrNotFresh, last))
}

// proveFresh asks for a read index and waits until it is applied here: then the node had, at the time of the call, everything
// that was committed.
func (n *Node) proveFresh(ctx context.Context) error {
	before, asked := n.candidacy(), n.instant()
	ri, err := n.ReadIndex(ctx)
	if err != nil {
		return err
	}
	if err := n.sm.Wait(ctx, ri.Index); err != nil {
		return notfresh.With(notfresh.Behind, fmt.Errorf("wait for index %d: %w", ri.Index, err))
	}
	if n.documentsInForce() { // otherwise a node that was down would be ready before it enforces the newest documents
		n.freshSince(asked)
	}
	return n.confirmMembership(before, ri)
}

// ReadIndex returns a log index that covers every entry committed before the call. It works on any node. While a request to the leader is in
// progress, new calls wait, and are then answered together by one further request. Errors: ErrNoLeader, ErrNotLeader, ErrNotRunning, or the
// error of the peer or of ctx.
func (n *Node) ReadIndex(ctx context.Context) (ReadIndex, error) { return n.reads.join(ctx) }

// ServeReadIndex answers another node's request for a read index. This node must be the leader, and clusterID is the cluster id of the
// requesting node. Errors: ErrNotLeader, ErrWrongCluster, ErrNotRunning, or the error of ctx.
func (n *Node) ServeReadIndex(ctx context.Context, clusterID string) (ReadIndex, error) {
	if err := n.sameCluster(clusterID); err != nil {
		return ReadIndex{}, err
	}
	return n.proofs.join(ctx)
}

// ServeReadIndexFor is like ServeReadIndex, but its Reader argument identifies the requesting node. Unless Reader.Idle is set, the leader
// afterwards notifies that node of each commit immediately.
//
// If the requesting node and the leader together are a majority of the voters, the leader asks no other voter, and the result "proven" is
// false. The index is then valid only if the requesting node is not in a newer term when the answer arrives. This check is as safe as a
// confirmation by other voters, because the requesting node checks its term after the call began (see proveIndex).
func (n *Node) ServeReadIndexFor(ctx context.Context, clusterID string, by Reader) (ri ReadIndex, proven bool, err error) {
	if err := n.sameCluster(clusterID); err != nil {
		return ReadIndex{}, false, err
	}
	if ri, err = n.noteIndex(); err != nil {
		return ReadIndex{}, false, err
	}
	servers, _, err := n.configuration() // read between the index and the last check of the term: if the membership changes, two voters may be no majority
	if err != nil {
		return ReadIndex{}, false, err
	}
	if s, ok := find(servers, by.NodeID); ok && by.NodeID != n.ID() {
		if by.Idle {
			defer n.proposer.notifyReader(s, by) // at the end, so that it is sent at least the index that this call returns
		} else {
			n.proposer.notifyReader(s, by)
		}
		if s.Suffrage == raft.Voter && majorityOfTwo(servers, n.ID()) && n.Term() == ri.Term {
			return ri, false, nil
		}
	}
	ri, err = n.proofs.join(ctx)
	return ri, true, err
}

// majorityOfTwo reports whether the voter with the id and any one other voter are a majority.
func majorityOfTwo(servers []raft.Server, id string) bool {
	voters, votes := 0, false
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			voters++
			votes = votes || string(s.ID) == id
		}
	}
	return votes && isMajority(2, voters)
}

// proveIndex runs on the leader. It reads the commit index, and then asks a majority of the voters to confirm that they are still in this
// leader's term. A leader of a later term needs a majority too, and the two majorities share at least one voter. So a later leader can commit
// entries only after the index was read.
func (n *Node) proveIndex(ctx context.Context) (ReadIndex, error) {
	ri, err := n.noteIndex()
	if err != nil {
		return ReadIndex{}, err
	}
	voters, err := n.voters()
	if err != nil {
		return ReadIndex{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, indexTimeout)
	defer cancel()
	answers, end := n.askMajority(ctx, voters, ri.Term)
	defer end()
	if err := confirmTerm(answers, len(voters), ri.Term); err != nil {
		return ReadIndex{}, err
	}
	if r := n.raft.Load(); r.State() != raft.Leader || r.CurrentTerm() != ri.Term {
		return ReadIndex{}, fmt.Errorf("%w: leadership was lost", ErrNotLeader)
	}
	return ri, nil
}

// noteIndex returns this node's commit index and term; the node must lead. A majority must still confirm that the term is the newest.
func (n *Node) noteIndex() (ReadIndex, error) {
	r := n.raft.Load()
	if r == nil {
		return ReadIndex{}, ErrNotRunning
	}
	if err := n.divergence(); err != nil {
		return ReadIndex{}, fmt.Errorf("%w: %w", ErrNotLeader, err)
	}
	term := n.readyTerm.Load()
	unsettled := n.clockOpen.Load() || n.outageEnd.Load() != 0 // no node can tell yet which leases have run out
	if term == 0 || r.State() != raft.Leader || r.CurrentTerm() != term || unsettled {
		return ReadIndex{}, fmt.Errorf("%w, or not ready yet", ErrNotLeader)
	}
	if o := n.overdue.Load(); o != nil {
		return ReadIndex{}, notfresh.With(o.cause(), fmt.Errorf("%w: %s", ErrNotFresh, o))
	}
	return ReadIndex{Index: r.CommitIndex(), Term: term}, nil // read after the checks: before the node led, it knew of fewer commits
}

// voterPatience is how long a voter may take to confirm the leader's term before others are asked too.
const voterPatience = 5 * time.Millisecond

// askMajority asks only as many voters for their terms as are a majority together with this node. If one of them does not confirm the term soon, it
// asks the others too, and the next round begins with another voter. Each voter gives one answer. The caller calls end.
func (n *Node) askMajority(ctx context.Context, voters []raft.Server, term uint64) (answers <-chan termAnswer, end func()) {
	out := make(chan termAnswer, len(voters))
	others := slices.DeleteFunc(slices.Clone(voters), func(s raft.Server) bool { return string(s.ID) == n.ID() })
	if len(others) < len(voters) {
		out <- termAnswer{term: n.Term()}
	}
	if len(others) == 0 {
		return out, func() {}
	}
	begin := int(n.proofs.first.Load()) % len(others)
	others = append(others[begin:], others[:begin]...)
	enough := len(voters)/2 + 1 - len(out)
	askOthers := sync.OnceFunc(func() {
		n.proofs.first.Add(1)
		for _, s := range others[enough:] {
			go func() { out <- n.confirm(ctx, s) }()
		}
	})
	late := time.AfterFunc(voterPatience, askOthers)
	for _, s := range others[:enough] {
		go func() {
			a := n.confirm(ctx, s)
			if a.err != nil || a.term != term {
				askOthers()
			}
			out <- a
		}()
	}
	return out, func() { late.Stop() }
}

// confirm asks a voter for its term, without its clocks if possible.
func (n *Node) confirm(ctx context.Context, s raft.Server) termAnswer {
	if a, ok := n.askByRaftPort(ctx, s.ID, s.Address, transport.IndexRequest{TermOnly: true}); ok {
		return termAnswer{term: a.Term}
	}
	return n.askTerm(ctx, s)
}

// confirmTerm waits until a majority of the voters has answered with the term, or no longer can.
func confirmTerm(answers <-chan termAnswer, voters int, term uint64) error {
	confirmed, lost := 0, 0
	var errs []error
	for range voters {
		switch a := <-answers; {
		case a.err != nil:
			lost++
			errs = append(errs, a.err)
		case a.term != term:
			lost++
			errs = append(errs, fmt.Errorf("voter is in term %d, not %d", a.term, term))
		default:
			confirmed++
		}
		if confirmed > voters/2 {
			return nil
		}
		if voters-lost <= voters/2 {
			break
		}
	}
	return fmt.Errorf("%w: only %d of %d voters confirm its term: %w", ErrNotLeader, confirmed, voters, errors.Join(errs...))
}
