package feed

import (
	"context"
	"errors"
	"sync"
	"time"
)

// troublePoll is how often Once checks the source's condition.
const troublePoll = 50 * time.Millisecond

// errResyncDone stops a source after its first resync.
var errResyncDone = errors.New("everything was stated")

// onceSource runs a source until the end of its first resync.
type onceSource struct{ Reporter }

// Once wraps the source s, so that a DHCP server's files are read only once. The wrapper's Run returns nil when s has completed a resync. It
// returns an error as soon as s reports Condition.Trouble. The resync removes only the leases that the first resync of a long-running agent
// would remove: a single reading of a file does not prove that a missing lease has ended.
func Once(s Reporter) Reporter { return onceSource{s} }

// Run sends one resync. See Source.
func (o onceSource) Run(ctx context.Context, sink Sink) error {
	inner, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	watching.Go(func() { o.watch(inner, cancel) })
	err := o.Reporter.Run(inner, &onceSink{Sink: sink, source: o.Reporter})
	why := context.Cause(inner)
	cancel(nil)
	watching.Wait()
	switch {
	case errors.Is(err, errResyncDone):
		return nil
	case why != nil:
		return why
	}
	return err
}

// watch cancels the run as soon as the source reports Condition.Trouble.
func (o onceSource) watch(ctx context.Context, cancel context.CancelCauseFunc) {
	ticker := time.NewTicker(troublePoll)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if trouble := o.Condition().Trouble; trouble != "" {
			cancel(errors.New(trouble))
		}
	}
}

// onceSink is the sink of a source that runs once.
type onceSink struct {
	Sink
	source Reporter
}

// BeginResync begins the source's only resync, or returns Condition.Trouble as an error.
func (s *onceSink) BeginResync(ctx context.Context, st Statement) error {
	if trouble := s.source.Condition().Trouble; trouble != "" {
		return errors.New(trouble)
	}
	return s.Sink.BeginResync(ctx, st)
}

// EndResync ends the source's only resync, and returns errResyncDone to stop the source.
func (s *onceSink) EndResync(ctx context.Context) error {
	if err := s.Sink.EndResync(ctx); err != nil {
		return err
	}
	return errResyncDone
}

// DataSince is withheld: a file that is read once may be an extract, so its age is no sign of a loss.
func (*onceSink) DataSince(int64) {}

// WithoutResync is withheld: a source that runs once proves nothing before its resync.
func (*onceSink) WithoutResync() {}

// UnhurriedReceipt hurries all the same, because the run is about to end.
func (s *onceSink) UnhurriedReceipt(ctx context.Context) (<-chan struct{}, error) {
	return s.Receipt(ctx)
}

// SourceFailed does nothing. A source that runs once does not start again: its Condition.Trouble ends the run.
func (*onceSink) SourceFailed() {}

// NameServer returns the name that the wrapped source has for its server: see Namer.
func (o onceSource) NameServer(ctx context.Context) ServerName { return NameServer(ctx, o.Reporter) }
