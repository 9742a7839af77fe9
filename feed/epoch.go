package feed

import (
	"context"
	"time"
)

// runEpoch runs the source once, with a new epoch number.
func (a *Agent) runEpoch(ctx context.Context) error {
	a.server = a.nameServer(ctx)
	w := newWindow(a.config.MaxPending)
	w.held.maxChanges, w.held.maxOctets = a.config.BatchChanges, a.config.BatchOctets
	defer w.hurry() // stops its timer
	a.totals.add(func(t *Totals) { t.Epochs++; t.Leases, t.Ends, t.Links = 0, 0, 0 })
	a.leftOut.Clear()
	a.status.begin(w)
	defer a.status.begin(nil)
	sending, stop := context.WithCancelCause(context.WithoutCancel(ctx)) // may outlive ctx by Config.Linger
	defer stop(nil)
	sourceCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	delivered := make(chan error, 1)
	go func() {
		err := a.deliver(sending, w, a.config.Epoch())
		cancel(err) // of no effect when the source has ended
		delivered <- err
	}()
	s := &sink{
		config: a.config, window: w, bodies: newBufferPool(a.config.BatchOctets), now: a.now,
		clock: a.clock, family: &a.family, leftOut: &a.leftOut, loss: &a.loss, subnets: &a.subnets,
		onRefused: a.refuse, onChanges: a.status.recordChange, onLeaseChanges: a.status.recordLeaseChange,
		onSourceFailure: a.status.recordSourceFailure, onNoResync: a.status.recordNoResync,
	}
	defer w.noteUndelivered(&a.loss)
	s.checkName = func() error {
		if a.nameServer(sourceCtx) == a.server {
			return nil
		}
		stop(errRenamed)
		cancel(errRenamed) // else a PersistentSource would take the error for a failure of its source
		return errRenamed
	}
	err := a.runSource(sourceCtx, s)
	switch {
	case ctx.Err() != nil:
	case sourceCtx.Err() != nil: // delivery has failed, which made the source end
		return <-delivered
	case err != nil:
		a.sendHeld(sourceCtx, w)
		stop(err)
		<-delivered
		return err
	default:
		a.status.setCondition(a.condition()) // for the last report
		w.close()
		select {
		case err := <-delivered:
			return err
		case <-ctx.Done():
		}
	}
	if lost := a.drain(sending, stop, s, delivered, context.Cause(ctx)); lost != nil || err != nil {
		return context.Cause(ctx)
	}
	return nil
}

// sendHeld sends the renewals that a failed source has flushed, for at most Config.Linger.
func (a *Agent) sendHeld(ctx context.Context, w *window) {
	if !w.holds() {
		return
	}
	w.hurry()
	select {
	case <-w.receipt():
	case <-time.After(a.config.Linger):
	case <-ctx.Done():
	}
}

// runSource runs the source, and then flushes the sink.
func (a *Agent) runSource(ctx context.Context, s *sink) error {
	if err := a.source.Run(ctx, s); err != nil {
		return err
	}
	return s.Flush(ctx)
}

// drain sends the pending changes after the source has stopped, for at most Config.Linger. It returns the result of the delivery.
func (a *Agent) drain(sending context.Context, stop context.CancelCauseFunc, s *sink, delivered <-chan error, why error) error {
	defer time.AfterFunc(a.config.Linger, func() { stop(why) }).Stop()
	// If the window gets no room for the last batch in time, that batch is not delivered. The next run sends its leases again.
	_ = s.Flush(sending)
	s.window.close()
	if s.window.done() {
		stop(why) // everything is acknowledged
	}
	return <-delivered
}
