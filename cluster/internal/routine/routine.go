package routine

import (
	"context"
	"sync"
	"time"
)

// RetryPause is the pause between two attempts, such as those of a new leader to get ready.
const RetryPause = 50 * time.Millisecond

// Pause waits for d. It returns false if ctx ends first.
func Pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// After calls f in a goroutine after d. The caller must call end, once: it prevents that call, or waits until it has returned.
func After(d time.Duration, f func()) (end func()) {
	var running sync.WaitGroup
	running.Add(1)
	timer := time.AfterFunc(d, func() {
		defer running.Done()
		f()
	})
	return func() {
		if !timer.Stop() {
			running.Wait()
		}
	}
}

// Await calls answer, which cannot be interrupted, and waits for it. If ctx ends first, Await returns its cause, and a goroutine goes on waiting.
// So answer must return in any case, at the latest when the node stops.
func Await(ctx context.Context, answer func() error) error {
	done := make(chan error, 1)
	go func() { done <- answer() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Signal wakes all goroutines that wait for a change.
type Signal struct {
	mu sync.Mutex
	ch chan struct{}
}

// NewSignal returns a Signal for which nobody waits yet.
func NewSignal() *Signal { return &Signal{ch: make(chan struct{})} }

// Next returns a channel that the next Notify closes. Get the channel first, then check the state, then wait on the channel.
func (s *Signal) Next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ch
}

// Notify wakes all waiting goroutines.
func (s *Signal) Notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.ch)
	s.ch = make(chan struct{})
}
