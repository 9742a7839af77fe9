package feed

import (
	"context"
	"errors"
	"sync"
	"time"
)

// troublePoll is how often the condition of a source that runs once is looked at.
const troublePoll = 50 * time.Millisecond

// errStated ends the run of a source that has stated everything once.
var errStated = errors.New("everything was stated")

// onceSource is a source that follows its server, until it has stated everything once.
type onceSource struct{ Reporter }

// Once makes a source that reads a DHCP server's files once. Its Run returns nil when s has completed a full statement, and an error when
// something keeps s from its server. The statement is the first one that s makes when it begins to follow its server, so it ends no more than
// that: a file that was read once does not prove that the leases that it lacks have ended.
func Once(s Reporter) Reporter { return onceSource{s} }

// Run states everything once. See Source.
func (o onceSource) Run(ctx context.Context, sink Sink) error {
	inner, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	watching.Go(func() { o.watch(inner, cancel) })
	err := o.Reporter.Run(inner, &onceSink{Sink: sink, source: o.Reporter})
	why := context.Cause(inner)
	cancel(nil)
	watching.Wait()
	switch {
	case errors.Is(err, errStated):
		return nil
	case why != nil:
		return why
	}
	return err
}

// watch ends the run of a source with the first trouble that keeps it from its DHCP server.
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

var _ statementSink = (*onceSink)(nil)

// BeginStatement begins the only full statement of a source, unless something keeps the source from its server.
func (s *onceSink) BeginStatement(ctx context.Context, st Statement) error {
	if trouble := s.source.Condition().Trouble; trouble != "" {
		return errors.New(trouble)
	}
	return BeginStatement(ctx, s.Sink, st)
}

// EndResync ends the only full statement of a source, and so the run.
func (s *onceSink) EndResync(ctx context.Context) error {
	if err := s.Sink.EndResync(ctx); err != nil {
		return err
	}
	return errStated
}
