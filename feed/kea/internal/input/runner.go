package input

import (
	"context"
	"log/slog"
	"time"

	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/internal/retry"
)

// The problems after Read has returned an error: readFailed lasts until the next resync begins, and readStale lasts until that resync ends.
var (
	readFailed = problem.Problem{About: "the reading of Kea's leases", Code: problem.Fault, MissesLeases: true}
	readStale  = problem.Problem{About: readFailed.About, Code: problem.Lagging, MissesLeases: true, Text: "no resync has ended since reading failed"}
)

// Signal wakes one goroutine. Several signals that wait count as one.
type Signal chan struct{}

// NewSignal returns a Signal that is not raised.
func NewSignal() Signal { return make(Signal, 1) }

// Raise raises the signal. It never blocks.
func (s Signal) Raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Clear takes the signal back, if it is raised.
func (s Signal) Clear() {
	select {
	case <-s:
	default:
	}
}

// Runner runs a Reader, and starts it again after a failure.
type Runner struct {
	Reader    Reader
	Requests  Signal // for a resync
	Messages  chan Message
	OnRequest bool   // call Read once for each request, and not at the start
	ListNeeds Signal // raised for each ListNeeded, which must not wait for the cluster; may be nil
	OnBegin   func() // called before a Begin is passed on

	failures problem.Set
}

// NewRunner returns a Runner for r. It starts nothing.
func NewRunner(r Reader) *Runner {
	return &Runner{Reader: r, Requests: NewSignal(), Messages: make(chan Message), OnBegin: func() {}}
}

// Problems returns the current problems of the Runner and of its Reader. It is safe for concurrent use.
func (r *Runner) Problems() problem.List { return r.failures.List().Add(r.Reader.Problems()...) }

// Run runs the Reader until ctx ends.
func (r *Runner) Run(ctx context.Context, log *slog.Logger) {
	const first, last = time.Second, time.Minute
	for wait := first; ; wait = min(2*wait, last) {
		if r.OnRequest {
			select {
			case <-r.Requests:
			case <-ctx.Done():
				return
			}
		}
		err := r.Reader.Read(ctx, r.Requests, r.Send)
		switch {
		case ctx.Err() != nil || (err == nil && !r.OnRequest):
			return
		case err == nil:
			wait = first / 2
			continue
		}
		if r.NoteFailure(err) {
			log.Error("reading Kea's leases failed; trying again after a pause", "error", err, "wait", wait)
		}
		if retry.PauseFor(ctx, retry.Spread(wait)) != nil {
			return
		}
		if r.OnRequest {
			r.Requests.Raise()
		}
	}
}

// NoteFailure stores why Read has failed, and reports whether that reason is new.
func (r *Runner) NoteFailure(err error) (isNew bool) {
	r.failures.Put(readStale)
	return r.failures.Put(readFailed.WithError(err)) != err.Error()
}

// Send is the Send that the Reader gets.
func (r *Runner) Send(ctx context.Context, m Message) error {
	switch m.(type) {
	case ListNeeded:
		r.ListNeeds.Raise()
		return nil
	case *Begin:
		r.OnBegin()
	}
	select {
	case r.Messages <- m:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	switch m.(type) {
	case *Begin: // an attempt that fails again before its Begin is the same failure
		r.failures.Put(readFailed.With(""))
	case End:
		if !r.failures.Has(readFailed) {
			r.failures.Put(readStale.With(""))
		}
	}
	return nil
}

// Replace puts v into a channel of capacity 1, in place of a value that nobody has taken. Only one goroutine may send on c.
func Replace[T any](c chan T, v T) {
	select {
	case <-c:
	default:
	}
	c <- v
}
