package cluster

import (
	"context"
	"errors"
	"sync"

	"github.com/leasehold/leasehold/cluster/internal/replica"
)

// Run opens the log, restores the newest snapshot, and takes part in the cluster until ctx ends or a fatal error occurs. Then it hands over
// leadership, waits for pending requests, and closes everything. Run returns nil if it stopped because ctx ended. Otherwise it returns the
// fatal error, such as a failure of the log's disk or a log that belongs to another cluster.
func (n *Node) Run(ctx context.Context) error {
	watch, endWatch := context.WithCancel(context.WithoutCancel(ctx))
	var watching sync.WaitGroup
	watching.Go(func() { n.gate.WatchReadiness(watch) })
	defer func() {
		endWatch()
		watching.Wait()
	}()
	return n.replica.Run(ctx, replica.Hooks{
		AnswerIndex: n.reads.ServeOnRaftPort, AnswerProbe: n.voter.Status, Restoring: n.voter.WatchWhileRestoring, Running: n.serve,
	})
}

// serve runs the loops of all parts until ctx ends or one of them fails. The loops outlast ctx, because the stop needs them.
func (n *Node) serve(ctx context.Context) error {
	loops, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	handing, endHanding := context.WithCancel(ctx)
	defer endHanding()
	var running, finishing, giving sync.WaitGroup
	stopped := make(chan struct{})
	finishing.Go(func() { n.leader.FinishProposals(stopped) })
	for _, loop := range []func(context.Context){
		func(ctx context.Context) { n.leader.Run(ctx, n.roster.Promote) },
		n.voter.Watch, n.voter.ProbeLeaders, n.voter.ProbeVoters, n.leader.CallLeaders,
		n.reads.Run, n.gate.KeepContact, n.gate.WatchStart,
		n.roster.Run, n.documents.Run,
		n.replica.SnapshotByBytes, n.replica.Discover, n.replica.FollowNames,
	} {
		running.Go(func() { loop(loops) })
	}
	giving.Go(func() { n.roster.TransferWhileDraining(handing) })
	var cause error
	select {
	case <-ctx.Done():
		cause = n.replica.Divergence() // the node may have diverged at the same moment
	case cause = <-n.replica.Fatal():
		n.log.Error("node cannot continue; stopping it", "error", cause)
		n.replica.MarkFailed()
	}
	n.Drain()
	endHanding()
	giving.Wait()
	err := n.stop()
	cancel()
	running.Wait()
	close(stopped)
	if err == nil {
		finishing.Wait() // every future was answered before Raft was shut down
	}
	return errors.Join(cause, err)
}

// stop hands over leadership, waits until nothing is in flight, and shuts Raft down.
func (n *Node) stop() error {
	ctx, cancel := context.WithTimeoutCause(context.Background(), n.cfg.ShutdownTimeout, errors.New("shutdown timeout"))
	defer cancel()
	n.roster.TransferBeforeStop(ctx)
	return n.replica.Stop(ctx)
}

// Drain begins a planned stop. The node becomes not ready, and hands over leadership to another voter if it is the leader or becomes the
// leader later. Everything else keeps working: while the node is still the leader, it also accepts proposals. Call Drain some time before
// cancelling Run's context, so that relays can move to other nodes.
func (n *Node) Drain() {
	n.replica.Drain()
	n.gate.NotifyReadiness()
}

// DrainAfterFailure is Drain for a node that stops because of an error. The other nodes then report it as down, and not as restarting.
func (n *Node) DrainAfterFailure() {
	n.replica.MarkFailed()
	n.Drain()
}

// Diverged takes the node out of service because its state machine has applied different entries than a majority of the voters. err wraps
// fsm.ErrDiverged. Diverged may be called from any goroutine. After Diverged returns, the node serves no views or read indexes, accepts no
// proposals, takes no snapshots, and refuses to start again from its data directory. Node.Run then hands over leadership and returns the
// error.
func (n *Node) Diverged(err error) { n.replica.Diverged(err) }
