package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/cluster/transport"
)

// leadershipQueue is the buffer size for Raft's leadership notifications: Raft's main loop blocks when the buffer is full.
const leadershipQueue = 64

// keptSnapshots is how many times Config.SnapshotBytes of log are kept for a follower that catches up.
const keptSnapshots = 2

// Run opens the log, restores the newest snapshot, and takes part in the cluster until ctx ends or a fatal error occurs. Then it hands over
// leadership, waits for pending requests, and closes everything. Run returns nil if it stopped because ctx ended. Otherwise it returns the
// fatal error, such as a failure of the log's disk or a log that belongs to another cluster.
func (n *Node) Run(ctx context.Context) (err error) {
	watch, endWatch := context.WithCancel(context.WithoutCancel(ctx))
	var watching sync.WaitGroup
	watching.Go(func() { n.watchReadiness(watch) })
	defer func() {
		endWatch()
		watching.Wait()
	}()
	st, err := storage.Open(n.cfg.DataDir, storage.Options{Logger: n.log, Failed: n.fail, Host: n.deps.Host})
	if err != nil {
		return errors.Join(err, n.deps.Listener.Close())
	}
	defer func() {
		if cerr := st.Close(); cerr != nil {
			err = errors.Join(err, fmt.Errorf("close raft log: %w", cerr))
		}
	}()
	n.storage = st
	if err := n.look(); err != nil {
		return errors.Join(err, n.deps.Listener.Close())
	}
	layer, err := transport.NewLayer(n.deps.Listener, string(n.ownPlace().address()), n.cfg.ClusterName, n.ID(), n.log)
	if err != nil {
		return errors.Join(err, n.deps.Listener.Close())
	}
	if n.deps.TLS != nil {
		layer.Secure(n.deps.TLS)
	}
	layer.UseNames(n.deps.Names)
	tr := transport.New(layer, n.raftLogger())
	tr.Hold(func() bool { return n.DiskStalled() != nil })
	tr.KnowTerm(n.Term)
	tr.KnowLog(func(index, leads uint64) (uint64, bool) {
		term, ok := st.Term(index)
		r := n.raft.Load()
		return term, ok && r != nil && r.CurrentTerm() == leads
	})
	tr.KeepLog(st.Reaches)
	tr.AnswerIndexes(n.serveIndex)
	tr.AnswerProbes(n.status)
	tr.RestFor(n.cfg.LeaderLease / 12) // the answers renew the lease, which heartbeats alone may do too seldom
	st.OnStore(tr.Stored)
	st.KeepLog(keptSnapshots*n.cfg.SnapshotBytes, func() (leads bool, first uint64, catchesUp bool) {
		r := n.raft.Load()
		leads = r != nil && r.State() == raft.Leader
		first, catchesUp = tr.Needed()
		return leads, first, catchesUp
	})
	defer func() { err = errors.Join(err, tr.Close()) }()
	notify := make(chan bool, leadershipQueue)
	r, err := n.startRaft(ctx, tr, notify)
	if err != nil || r == nil {
		return err
	}
	n.link = tr
	n.raft.Store(r)
	n.changed.notify()
	return n.serve(ctx, r, notify)
}

// look checks whether the node has Raft state, and records in the identity that the node has a log: from here on it may vote.
func (n *Node) look() error {
	has, err := n.storage.HasState()
	if err != nil {
		return err
	}
	n.hasState.Store(has)
	if err := n.setIdentity(func(id *Identity) { id.HasLog = true }); err != nil {
		return err
	}
	return n.announce()
}

// serve runs the node's loops until ctx ends or one of them fails, then stops.
func (n *Node) serve(ctx context.Context, r *raft.Raft, notify <-chan bool) error {
	loops, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	handing, endHanding := context.WithCancel(ctx)
	defer endHanding()
	var running, settling, giving sync.WaitGroup
	settled := make(chan struct{})
	settling.Go(func() { n.proposer.run(settled) })
	for _, loop := range []func(context.Context){
		func(ctx context.Context) { n.followLeadership(ctx, notify) },
		func(ctx context.Context) { n.watchLeader(ctx, r, time.After(n.firstElection())) },
		n.reads.run, n.proofs.run, n.prove, n.watchStart, n.probeLeaders, n.probeVoters, n.maintainMembership, n.snapshotByBytes, n.discover, n.enforceDocuments, n.followNames,
	} {
		running.Go(func() { loop(loops) })
	}
	giving.Go(func() { n.transferWhileDraining(handing) })
	var cause error
	select {
	case <-ctx.Done():
		cause = n.divergence() // the node may have diverged at the same moment
	case cause = <-n.fatal:
		n.log.Error("node cannot continue; stopping it", "error", cause)
		n.failed.Store(true)
	}
	n.Drain()
	endHanding()
	giving.Wait()
	err := n.stop(r)
	cancel()
	running.Wait()
	close(settled)
	if err == nil {
		settling.Wait() // every future was answered before Raft was shut down
	}
	return errors.Join(cause, err)
}

// stop hands over leadership, waits until nothing is in flight and shuts Raft down.
func (n *Node) stop(r *raft.Raft) error {
	ctx, cancel := context.WithTimeoutCause(context.Background(), n.cfg.ShutdownTimeout, errors.New("shutdown timeout"))
	defer cancel()
	if r.State() == raft.Leader {
		if _, err := n.transfer(ctx, ""); err != nil && !errors.Is(err, ErrNoMember) && !errors.Is(err, ErrNotLeader) {
			n.log.Warn("cannot hand over leadership; stopping without that", "error", err)
		}
	}
	n.stopping.Store(true)
	unanswered := n.asked.answered(ctx)
	n.storage.HurrySnapshots()
	n.finalSnapshot(r)
	n.storage.AbortSnapshots() // Raft waits for one that is being written or received
	ended := r.Shutdown()
	n.link.HangUp() // Raft waits for its goroutines, and they for peers that may be gone
	if err := ended.Error(); err != nil {
		return fmt.Errorf("shut down raft: %w", err)
	}
	return unanswered
}

// Limits for the snapshot that a node takes at a planned stop, so that its next start is quick.
const (
	finalSnapshotEntries = 8 << 20          // the snapshot is taken if the log has grown by this many octets
	finalSnapshotTimeout = 15 * time.Second // time limit, including the wait for a snapshot that is already being written
)

const noFinalSnapshot = "cannot take a last snapshot; the next start may take longer"

// finalSnapshot takes a snapshot before a planned stop if the log has grown: the node restores that faster than it would replay the log.
func (n *Node) finalSnapshot(r *raft.Raft) {
	if n.storage.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), finalSnapshotTimeout, errors.New("snapshot takes too long"))
	defer cancel()
	// Wait for a snapshot that is being written: if it were broken off, all of the log before it would be replayed.
	after, pending := n.storage.LogSinceSnapshot()
	for ; pending >= finalSnapshotEntries; after, pending = n.storage.LogSinceSnapshot() {
		if !pause(ctx, retryPause) {
			n.log.Info(noFinalSnapshot, "error", context.Cause(ctx))
			return
		}
	}
	if after < finalSnapshotEntries {
		return
	}
	if err := await(ctx, func() error { return r.Snapshot().Error() }); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		n.log.Info(noFinalSnapshot, "error", err)
	}
}

// discover runs the gossip, and restarts it after a failure. The node continues meanwhile, because gossip gives only hints.
func (n *Node) discover(ctx context.Context) {
	if n.deps.Discovery == nil {
		return
	}
	for logged := ""; ctx.Err() == nil; pause(ctx, n.cfg.JoinInterval) {
		began := time.Now()
		err := n.deps.Discovery.Run(ctx)
		if err == nil || ctx.Err() != nil {
			logged = ""
			continue
		}
		if now := gossipTrouble(err); now != logged || time.Since(began) > gossipWorked {
			n.log.Error("gossip failed; trying again until it works", "error", err)
			logged = now
		}
	}
}

// gossipWorked is how long gossip must run to count as working: a failure after that is a new one, and is logged again.
const gossipWorked = 2 * time.Minute

// gossipTrouble is an error of gossip without the parts that differ at each attempt, so that the same trouble is logged once: the text of a
// DNS error has the local port of the query.
func gossipTrouble(err error) string {
	if e, ok := errors.AsType[*net.DNSError](err); ok {
		return fmt.Sprintf("%s %t", e.Name, e.IsNotFound)
	}
	return err.Error()
}

// pause lets a loop of the node wait for d; it returns false when ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
