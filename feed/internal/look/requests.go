// Package look has what sources need to implement feed.Looker: Requests passes a look to the goroutine that reads the server, and LeftOut
// remembers the leases that could not be sent.
package look

import (
	"context"
	"sync"
)

// Requests passes requests for a look to the goroutine that reads a server, and returns its result, of type P. The zero value is ready, and
// is safe for concurrent use.
//
// The reader calls Begin before it reads, and Round.End after it has flushed what it found. So a request gets only the result of a look that
// began after the request.
type Requests[P any] struct {
	mu      sync.Mutex
	waiting Round[P]
	wake    chan struct{}
}

// Round holds the requests that one look answers.
type Round[P any] []chan P

// Ask waits for the result of the next look. It returns the zero value if ctx ends first.
func (r *Requests[P]) Ask(ctx context.Context) (result P) {
	answer, wake := make(chan P, 1), r.signal()
	r.mu.Lock()
	r.waiting = append(r.waiting, answer)
	r.mu.Unlock()
	select {
	case wake <- struct{}{}:
	default:
	}
	select {
	case result = <-answer:
	case <-ctx.Done():
	}
	return result
}

// Wake returns a channel that has a value when a request may be waiting.
func (r *Requests[P]) Wake() <-chan struct{} { return r.signal() }

func (r *Requests[P]) signal() chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.wake == nil {
		r.wake = make(chan struct{}, 1)
	}
	return r.wake
}

// Begin takes the waiting requests. The caller must call End on the result, also if its look fails.
func (r *Requests[P]) Begin() Round[P] {
	r.mu.Lock()
	defer r.mu.Unlock()
	round := r.waiting
	r.waiting = nil
	return round
}

// End gives the result to all requests of the round. A second call does nothing.
func (r *Round[P]) End(result P) {
	for _, answer := range *r {
		answer <- result
	}
	*r = nil
}
