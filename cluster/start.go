package cluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/cluster/transport"
)

// commitTimeout is how long the leader waits for another entry before it sends the commit index to its followers. Reads on a follower wait
// for that, at least once a second, because even an idle cluster commits its time. With Raft's default of 50 ms every hundredth answer
// would be noticeably late. The transport leaves out repetitions that no follower needs (transport.RestFor).
const commitTimeout = 10 * time.Millisecond

// startRaft starts the node's Raft server, and restores the newest snapshot while Raft already runs. Raft needs only its log to vote, to
// follow a leader and to store entries. So a cluster whose nodes all start together has a leader by the time that their state is restored.
// If ctx ends before that, Raft is shut down, and both results are nil.
func (n *Node) startRaft(ctx context.Context, tr *transport.Transport, notify chan<- bool) (*raft.Raft, error) {
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(n.ID())
	conf.HeartbeatTimeout, conf.ElectionTimeout, conf.LeaderLeaseTimeout = noElection, noElection, n.cfg.LeaderLease // see watchLeader
	conf.NoSnapshotRestoreOnStart = true
	conf.SnapshotThreshold, conf.SnapshotInterval, conf.TrailingLogs = n.cfg.SnapshotThreshold, n.cfg.SnapshotInterval, n.cfg.TrailingLogs
	conf.MaxAppendEntries = n.cfg.MaxAppendEntries
	conf.CommitTimeout = commitTimeout
	conf.BatchApplyCh = true // one disk write for all waiting entries; MaxInFlight limits them
	conf.ShutdownOnRemove = false
	conf.NoLegacyTelemetry = true
	conf.NotifyCh = notify
	conf.Logger = n.raftLogger()
	var link raft.Transport = tr
	if n.deps.Intercept != nil {
		link = n.deps.Intercept(tr)
	}
	n.asker, _ = link.(transport.IndexAsker)
	n.prober, _ = link.(transport.Prober)
	machine := &guardedMachine{StateMachine: n.sm, node: n, restored: make(chan struct{})}
	r, newest, err := n.storage.StartRaft(conf, machine, tr.Pace(link, transport.Pacing{Commits: n.mostCommits, MayLead: n.mayLead}))
	if err != nil {
		return nil, err
	}
	n.began = n.instant()
	n.voting.Store(r)
	restoring, restored := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() { n.watchLeader(restoring, r, nil) })
	waiting := context.AfterFunc(ctx, n.storage.AbortSnapshots)
	err = machine.begin(newest)
	waiting()
	restored()
	watching.Wait()
	switch {
	case err == nil:
		return r, nil
	case errors.Is(err, storage.ErrStopping):
		n.log.Info("stopping before the newest snapshot is restored")
		err = nil
	default:
		err = newest.Explain(err)
	}
	n.storage.AbortSnapshots()
	ended := r.Shutdown()
	tr.HangUp() // see stop
	return nil, errors.Join(err, ended.Error())
}

const (
	queuedBatches = 64   // half of the batches of committed entries that Raft can queue for the state machine
	commitStep    = 8    // batches whose commit Raft learns of at once: it reads them all from the disk before it answers the leader
	backlog       = 8192 // a node may lead with up to so many log entries still to apply: more than are in progress when a leader fails
)

// mayLead reports whether this node could soon work as the leader. A node with much of the log still to apply would make the cluster wait.
// But if there has been no leader for a while, there may be no better node, so it may lead too.
func (n *Node) mayLead() bool {
	r := n.raft.Load()
	if r == nil {
		return false
	}
	heard := r.LastContact()
	return heard.IsZero() || n.sm.Applied()+backlog >= r.LastIndex() || time.Since(heard) > 2*(n.cfg.HeartbeatTimeout+n.cfg.ElectionTimeout)
}

// mostCommits is the index up to which Raft may hear that the log is committed: so far that its queue for the state machine does not fill. It is 0 while
// the newest snapshot is restored.
func (n *Node) mostCommits() uint64 {
	r := n.raft.Load()
	if r == nil {
		return 0
	}
	queued := r.AppliedIndex()
	if queued > n.sm.Applied()+queuedBatches { // Raft's own entries, which the state machine never gets, can cause this too: so ask for the real length of the queue
		if batches, err := strconv.Atoi(r.Stats()["fsm_pending"]); err == nil && batches > queuedBatches {
			return queued
		}
	}
	return queued + commitStep*uint64(n.cfg.MaxAppendEntries)
}

// questions counts the requests to Raft that it has not answered yet. A Raft that shuts down drops what is in its queues, and the callers would wait
// forever. So a node that is stopping makes no new requests, and shuts Raft down when all are answered.
type questions struct {
	open atomic.Int64
	none *broadcast // signalled when open becomes 0
}

func newQuestions() *questions { return &questions{none: newBroadcast()} }

// begin counts a request to Raft. The caller must check afterwards whether the node is stopping: then either the caller sees that, or the node waits
// for the answer.
func (q *questions) begin() { q.open.Add(1) }

// end notes that Raft has answered, or that the request was not made.
func (q *questions) end() {
	if q.open.Add(-1) == 0 {
		q.none.notify()
	}
}

// answered waits until Raft has answered all requests.
func (q *questions) answered(ctx context.Context) error {
	for {
		changed := q.none.wait()
		open := q.open.Load()
		if open == 0 {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("raft has not answered %d requests: %w", open, context.Cause(ctx))
		}
	}
}

// ask makes a request that goes through one of Raft's queues, and waits for the answer. If ctx ends first, it returns ctx's error, and the outcome is
// unknown. If the node is stopping, it returns raft.ErrNotLeader.
func (n *Node) ask(ctx context.Context, question func(*raft.Raft) raft.Future) error {
	n.asked.begin()
	if n.stopping.Load() {
		n.asked.end()
		return fmt.Errorf("the node is stopping: %w", raft.ErrNotLeader)
	}
	f := question(n.raft.Load()) // here, so that questions of one goroutine stay in order even if it gives up waiting
	return await(ctx, func() error {
		defer n.asked.end()
		return f.Error()
	})
}

// await waits for an answer that Raft gives even when it shuts down. Only snapshots and the first membership have such answers; everything
// else needs ask. If ctx ends first, it returns ctx's error; the outcome is unknown, and a goroutine continues to wait for the answer.
func await(ctx context.Context, answer func() error) error {
	done := make(chan error, 1)
	go func() { done <- answer() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
