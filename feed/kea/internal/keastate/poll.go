package keastate

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
)

// The intervals at which Kea's status is polled. Kea logs each command, so it is asked seldom.
const (
	IdlePoll = 10 * time.Second
	FastPoll = 2 * time.Second // after State.PollSoon, and while Kea is unreachable or behind its HA partner
)

// Status is the result of one poll. Without a Control it has only the time.
type Status struct {
	Began    time.Time
	Health   control.Health
	Err      error
	Failures uint64 // the number of failed polls so far. It shows a failure also to a watcher that has missed its Status
}

// poller passes the result of each poll of Kea's status to the inputs that watch it.
type poller struct {
	failures atomic.Uint64
	failed   atomic.Bool  // the last poll has failed
	changed  input.Signal // the watchers have changed

	mu       sync.Mutex
	watchers map[chan Status]bool
	cancel   context.CancelFunc // ends the newest poll; nil before the first
}

// Watch returns a channel with the result of the newest poll, until stop is called. The first poll comes after a whole interval.
func (s *State) Watch() (polls <-chan Status, stop func()) {
	p, c := &s.poller, make(chan Status, 1)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.watchers[c] = true
	p.changed.Raise()
	return c, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if delete(p.watchers, c); len(p.watchers) == 0 && p.cancel != nil {
			p.cancel() // its failure would be reported after a list that has succeeded
		}
		p.changed.Raise()
	}
}

// Poll polls Kea's status until ctx ends, but only while an input watches: an input that reads a list checks the status itself.
func (s *State) Poll(ctx context.Context) {
	timer := newPollTimer(s.PollInterval)
	defer timer.Stop()
	var due <-chan time.Time
	var soon input.Signal // a signal stays raised while nobody watches
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.poller.changed:
			if due, soon = nil, nil; s.poller.isWatched() {
				timer.restart()
				due, soon = timer.C, s.PollSoon
			}
		case <-soon:
			if s.Control != nil {
				timer.advance()
			}
		case <-due:
			poll := s.poller.beginPoll(ctx)
			if status := s.AskStatus(poll); poll.Err() == nil {
				timer.notePoll(status.Err != nil || status.Health.Behind())
				s.poller.publish(status)
			}
		}
	}
}

// AskStatus polls Kea at once, and returns the result only to the caller.
func (s *State) AskStatus(ctx context.Context) Status {
	status := Status{Began: time.Now()}
	if s.Control == nil {
		return status
	}
	switch status.Health, status.Err = s.Control.Health(ctx); {
	case ctx.Err() != nil:
	case status.Err != nil:
		s.poller.failures.Add(1)
		s.poller.failed.Store(true)
		s.NoteAnswer(status.Err)
	case s.poller.failed.Swap(false): // a success ends no other failure: Kea may return its status and still refuse to list its leases
		s.NoteAnswer(nil)
	}
	status.Failures = s.poller.failures.Load()
	return status
}

// isWatched reports whether any input watches Kea's status. It also clears the signal changed, because the result includes all changes so far.
func (p *poller) isWatched() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changed.Clear()
	return len(p.watchers) > 0
}

// beginPoll returns a context that ends when no input watches any more.
func (p *poller) beginPoll(ctx context.Context) context.Context {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cancel != nil {
		p.cancel()
	}
	if ctx, p.cancel = context.WithCancel(ctx); len(p.watchers) == 0 {
		p.cancel()
	}
	return ctx
}

func (p *poller) publish(status Status) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.watchers {
		input.Replace(c, status)
	}
}

// pollTimer fires when the next poll is due.
type pollTimer struct {
	*time.Timer
	interval time.Duration
	last     time.Time // of the last poll
}

func newPollTimer(interval time.Duration) *pollTimer {
	return &pollTimer{Timer: time.NewTimer(interval), interval: interval}
}

func (t *pollTimer) restart() {
	t.last = time.Time{}
	t.Reset(t.interval)
}

// advance brings the next poll forward, to FastPoll after the last one.
func (t *pollTimer) advance() { t.Reset(min(t.interval, max(0, FastPoll-time.Since(t.last)))) }

// notePoll sets the timer after a poll.
func (t *pollTimer) notePoll(fast bool) {
	if t.last = time.Now(); fast {
		t.Reset(min(t.interval, FastPoll))
		return
	}
	t.Reset(t.interval)
}
