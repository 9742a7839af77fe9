package replica

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/cluster/transport"
)

// Hooks are the calls that a Replica makes to the parts above it.
type Hooks struct {
	AnswerIndex func(context.Context, transport.IndexRequest) (transport.IndexAnswer, error) // serves read indexes on Raft's port
	AnswerProbe func() transport.Status                                                      // serves probes on Raft's port
	Restoring   func(context.Context)                                                        // runs while Raft votes and the newest snapshot is still restored; it returns when its context ends
	Running     func(context.Context) error                                                  // runs afterwards, and calls Stop before it returns
}

// keptSnapshots is how many times Config.SnapshotBytes of log are kept for a follower that catches up.
const keptSnapshots = 2

// Run opens the data directory, starts Raft, restores the newest snapshot, and calls hooks.Running. Then it closes everything. If ctx ends
// during the start, it returns nil without that call.
func (rep *Replica) Run(ctx context.Context, hooks Hooks) (err error) {
	st, err := storage.Open(rep.cfg.DataDir, storage.Options{Logger: rep.log, Failed: rep.Fail, Host: rep.deps.Host})
	if err != nil {
		return errors.Join(err, rep.deps.Listener.Close())
	}
	defer func() {
		if cerr := st.Close(); cerr != nil {
			err = errors.Join(err, fmt.Errorf("close raft log: %w", cerr))
		}
	}()
	rep.storage = st
	if err := rep.noteLog(); err != nil {
		return errors.Join(err, rep.deps.Listener.Close())
	}
	layer, err := transport.NewLayer(rep.deps.Listener, string(rep.Place().Address()), rep.cfg.ClusterName, rep.ID(), rep.log)
	if err != nil {
		return errors.Join(err, rep.deps.Listener.Close())
	}
	if rep.deps.TLS != nil {
		layer.Secure(rep.deps.TLS)
	}
	layer.UseNames(rep.deps.Names)
	tr := transport.New(layer, rep.raftLogger())
	tr.Hold(func() bool { return rep.DiskStalled() != nil || rep.isStuck() || rep.yields() })
	tr.KnowTerm(rep.Term)
	tr.KnowLog(func(index, leads uint64) (uint64, bool) {
		term, ok := st.Term(index)
		r := rep.raft.Load()
		return term, ok && r != nil && r.CurrentTerm() == leads
	})
	tr.KeepLog(st.Reaches)
	tr.AnswerIndexes(hooks.AnswerIndex)
	tr.AnswerProbes(hooks.AnswerProbe)
	tr.RestFor(rep.cfg.LeaderLease / 12) // the answers renew the lease, which heartbeats alone may do too seldom
	st.OnStore(tr.Stored)
	st.KeepLog(keptSnapshots*rep.cfg.SnapshotBytes, func() (leads bool, first uint64, catchesUp bool) {
		r := rep.raft.Load()
		leads = r != nil && r.State() == raft.Leader
		first, catchesUp = tr.Needed()
		return leads, first, catchesUp
	})
	defer func() { err = errors.Join(err, tr.Close()) }()
	r, err := rep.startRaft(ctx, tr, hooks.Restoring)
	if err != nil || r == nil {
		return err
	}
	rep.link = tr
	rep.raft.Store(r)
	rep.changed.Notify()
	return hooks.Running(ctx)
}

// noteLog checks whether the node has Raft state, and records in the identity that the node has a log: from here on it may vote.
func (rep *Replica) noteLog() error {
	has, err := rep.storage.HasState()
	if err != nil {
		return err
	}
	rep.hasState.Store(has)
	if err := rep.setIdentity(func(id *storage.Identity) { id.HasLog = true }); err != nil {
		return err
	}
	return rep.Announce()
}

// NoElection is the heartbeat timeout of a node that must not stand for election yet.
const NoElection = 24 * time.Hour

// commitTimeout is how long the leader waits for another entry before it sends the commit index to its followers. Reads on a follower wait
// for that, at least once a second, because even an idle cluster commits its time. With Raft's default of 50 ms every hundredth answer
// would be noticeably late. The transport leaves out repetitions that no follower needs (transport.RestFor).
const commitTimeout = 10 * time.Millisecond

// startRaft starts the node's Raft server, and restores the newest snapshot while Raft already runs. Raft needs only its log to vote, to
// follow a leader and to store entries. So a cluster whose nodes all start together has a leader by the time that their state is restored.
// If ctx ends before that, Raft is shut down, and both results are nil.
func (rep *Replica) startRaft(ctx context.Context, tr *transport.Transport, whileRestoring func(context.Context)) (*raft.Raft, error) {
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(rep.ID())
	conf.HeartbeatTimeout, conf.ElectionTimeout, conf.LeaderLeaseTimeout = NoElection, NoElection, rep.cfg.LeaderLease // package election shortens them
	conf.NoSnapshotRestoreOnStart = true
	conf.SnapshotThreshold, conf.SnapshotInterval, conf.TrailingLogs = rep.cfg.SnapshotThreshold, rep.cfg.SnapshotInterval, rep.cfg.TrailingLogs
	conf.MaxAppendEntries = rep.cfg.MaxAppendEntries
	conf.CommitTimeout = commitTimeout
	conf.BatchApplyCh = true // one disk write for all waiting entries; MaxInFlight limits them
	conf.ShutdownOnRemove = false
	conf.NoLegacyTelemetry = true
	conf.NotifyCh = rep.leadership
	conf.Logger = rep.raftLogger()
	var link raft.Transport = tr
	if rep.deps.Intercept != nil {
		link = rep.deps.Intercept(tr)
	}
	rep.asker, _ = link.(transport.IndexAsker)
	rep.prober, _ = link.(transport.Prober)
	machine := &guardedMachine{Machine: rep.sm, replica: rep, restored: make(chan struct{})}
	pacing := transport.Pacing{Commits: rep.mostCommits, MayLead: rep.MayLead, Writes: rep.writes, Awaits: rep.awaits, Patience: rep.cfg.LeaderLease / 12}
	r, newest, err := rep.storage.StartRaft(conf, machine, tr.Pace(link, pacing))
	if err != nil {
		return nil, err
	}
	rep.began = rep.Instant()
	rep.voting.Store(r)
	restoring, restored := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() { whileRestoring(restoring) })
	waiting := context.AfterFunc(ctx, rep.storage.AbortSnapshots)
	err = machine.begin(newest)
	waiting()
	restored()
	watching.Wait()
	switch {
	case err == nil:
		return r, nil
	case errors.Is(err, storage.ErrStopping):
		rep.log.Info("stopping before the newest snapshot is restored")
		err = nil
	default:
		err = newest.Explain(err)
	}
	rep.storage.AbortSnapshots()
	ended := r.Shutdown()
	tr.HangUp() // see Stop
	return nil, errors.Join(err, ended.Error())
}

const (
	queuedBatches = 64   // half of the batches of committed entries that Raft can queue for the state machine
	commitStep    = 8    // batches whose commit Raft learns of at once: it reads them all from the disk before it answers the leader
	backlog       = 8192 // a node may lead with up to so many log entries still to apply: more than are in progress when a leader fails
)

// MayLead reports whether this node could soon work as the leader. A node with much of the log still to apply would make the cluster wait.
// But if there has been no leader for a while, there may be no better node, so it may lead too. A leader that has just given up may not.
func (rep *Replica) MayLead() bool {
	r := rep.raft.Load()
	if r == nil || rep.yields() {
		return false
	}
	heard := r.LastContact()
	return heard.IsZero() || rep.sm.Applied()+backlog >= r.LastIndex() || time.Since(heard) > 2*(rep.cfg.HeartbeatTimeout+rep.cfg.ElectionTimeout)
}

// mostCommits returns the highest commit index that Raft may hear of now. A higher one could fill its queue for the state machine, and block its
// main loop. It is 0 while the newest snapshot is restored.
func (rep *Replica) mostCommits() uint64 {
	r := rep.raft.Load()
	if r == nil {
		return 0
	}
	queued := r.AppliedIndex()
	if queued > rep.sm.Applied()+queuedBatches { // Raft's own entries, which the state machine never gets, can cause this too: so ask for the real length of the queue
		if batches, err := strconv.Atoi(r.Stats()["fsm_pending"]); err == nil && batches > queuedBatches {
			return queued
		}
	}
	return queued + commitStep*uint64(rep.cfg.MaxAppendEntries)
}

// writes is transport.Pacing.Writes.
func (rep *Replica) writes(term uint64) bool {
	r := rep.voting.Load()
	return r != nil && r.CurrentTerm() <= term && rep.storage.Stalled() > 0 && rep.DiskStalled() == nil
}

// awaits is transport.Pacing.Awaits. A handover needs the goroutine that sends entries, even after it has timed out, and Raft takes no entries
// until it has had it. So nothing waits in a term in which one was tried.
func (rep *Replica) awaits(id raft.ServerID, term uint64) bool {
	_, isMember := rep.Server(string(id))
	return isMember && rep.Raft().State() == raft.Leader && rep.Term() == term && rep.handOverTerm.Load() != term
}
