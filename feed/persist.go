package feed

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed/internal/retry"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// The first and the longest pause before a failed source is restarted.
const (
	persistMin = time.Second
	persistMax = time.Minute
)

// PersistentSource wraps a source and restarts it: after a failure (for example, the lease file does not exist yet), and when Again is called.
type PersistentSource struct {
	source Source
	log    *slog.Logger
	again  chan struct{} // capacity 1

	mu      sync.Mutex
	trouble string
}

var (
	_ Reporter = (*PersistentSource)(nil)
	_ Looker   = (*PersistentSource)(nil)
)

// errAgain cancels a run because Again was called.
var errAgain = errors.New("a resync was requested")

// Persistent wraps the source in a PersistentSource. After a failure the wrapper pauses, and reports the error in Condition.Trouble. The
// wrapper's Run returns when the wrapped source has finished without an error, or when the context ends. A nil logger logs nothing.
func Persistent(source Source, log *slog.Logger) *PersistentSource {
	log = cmp.Or(log, slog.New(slog.DiscardHandler))
	return &PersistentSource{source: source, log: log, again: make(chan struct{}, 1)}
}

// Again requests a resync: it cancels the current run of the wrapped source, and the source is restarted at once. A call between two runs
// applies to the next run. Again is safe for concurrent use.
func (p *PersistentSource) Again() {
	select {
	case p.again <- struct{}{}:
	default: // a request is already pending
	}
}

// Run runs the wrapped source, and restarts the source after each failure. Run returns when the source returns nil, or when ctx ends.
func (p *PersistentSource) Run(ctx context.Context, sink Sink) error {
	for wait := persistMin; ; wait = min(2*wait, persistMax) {
		p.setTrouble("")
		began := time.Now()
		err := p.runOnce(ctx, sink)
		if err == nil || ctx.Err() != nil {
			return err
		}
		again := errors.Is(err, errAgain)
		if !again {
			p.setTrouble(err.Error())
			sink.SourceFailed()
		}
		if err := sink.Flush(ctx); err != nil { // pending changes must not wait for the restart
			return err
		}
		if time.Since(began) > persistMax || again {
			wait = persistMin
		}
		if again {
			continue
		}
		p.log.Error("the source failed; starting it again after a pause", "error", err, "wait", wait)
		if err := p.waitForRestart(ctx, retry.Spread(wait)); err != nil {
			return err
		}
	}
}

// runOnce runs the wrapped source once. The error wraps errAgain if Again has canceled the run.
func (p *PersistentSource) runOnce(ctx context.Context, sink Sink) error {
	inner, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-p.again:
			cancel(errAgain)
		case <-inner.Done():
		}
	})
	err := p.source.Run(inner, sink)
	cancel(nil)
	watching.Wait()
	if cause := context.Cause(inner); err != nil && ctx.Err() == nil && errors.Is(cause, errAgain) {
		return cause
	}
	return err
}

// waitForRestart waits for d after a failure, or until Again is called. It returns an error only when ctx ends.
func (p *PersistentSource) waitForRestart(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-p.again:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

func (p *PersistentSource) setTrouble(trouble string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.trouble = trouble
}

// Condition returns the condition of the wrapped source. During the pause after a failure, Trouble is the error, and Away is true.
func (p *PersistentSource) Condition() (c Condition) {
	if r, ok := p.source.(Reporter); ok {
		c = r.Condition()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.trouble != "" {
		c.Trouble, c.Away = p.trouble, true
	}
	return c
}

// Look returns the proof of the wrapped source: see Looker. During the pause after a failure it proves nothing.
func (p *PersistentSource) Look(ctx context.Context, request *ingestv1.Look) Proof {
	p.mu.Lock()
	failed := p.trouble != ""
	p.mu.Unlock()
	if failed {
		return Proof{}
	}
	return Look(ctx, p.source, request)
}

// NameServer returns the name that the wrapped source has for its server: see Namer.
func (p *PersistentSource) NameServer(ctx context.Context) ServerName {
	return NameServer(ctx, p.source)
}
