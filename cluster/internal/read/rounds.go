package read

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/leasehold/leasehold/cluster/internal/contract"
)

// rounds shares one answer among all callers that were waiting when its round began. A call during a round waits for the next, because the
// present one may have begun before the call. One of the callers runs the round for all: a goroutine for it would cost more wake-ups than the round
// itself.
type rounds struct {
	ask func(context.Context) (contract.ReadIndex, error)

	mu   sync.Mutex
	life context.Context // the context of open; nil before that call
	busy bool            // a round is under way
	next *round          // the round that waiting callers will share; nil if none waits
}

// round is one request for a read index, and its answer.
type round struct {
	turn   chan struct{} // receives a value when one of the waiting callers may start the round
	done   chan struct{}
	answer contract.ReadIndex
	err    error
}

func newRounds(ask func(context.Context) (contract.ReadIndex, error)) *rounds {
	return &rounds{ask: ask}
}

// errAbandoned is returned to the other callers of a round when the context of the caller that ran it has ended.
var errAbandoned = errors.New("round was given up")

// join waits for a Raft read index, from a round of questions that begins after the call.
func (r *rounds) join(ctx context.Context) (contract.ReadIndex, error) {
	for {
		if answer, err := r.share(ctx); err == nil || !errors.Is(err, errAbandoned) {
			return answer, err
		}
	}
}

// share takes part in the next round for a Raft read index.
func (r *rounds) share(ctx context.Context) (contract.ReadIndex, error) {
	r.mu.Lock()
	if r.next == nil {
		r.next = &round{turn: make(chan struct{}, 1), done: make(chan struct{})}
	}
	mine := r.next
	for r.life == nil || r.busy || r.next != mine {
		r.mu.Unlock()
		select {
		case <-mine.turn:
		case <-mine.done:
			return mine.answer, mine.err
		case <-ctx.Done():
			return contract.ReadIndex{}, fmt.Errorf("wait for read index: %w", context.Cause(ctx))
		}
		r.mu.Lock()
	}
	r.busy, r.next = true, nil
	life := r.life
	r.mu.Unlock()
	r.run(ctx, life, mine)
	if errors.Is(mine.err, errAbandoned) {
		return contract.ReadIndex{}, fmt.Errorf("wait for read index: %w", context.Cause(ctx))
	}
	return mine.answer, mine.err
}

// run asks for a Raft read index, for all callers in c, and then lets the next round begin. It ends with ctx or with life.
func (r *rounds) run(ctx, life context.Context, c *round) {
	asking, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(life, cancel)
	if life.Err() == nil {
		c.answer, c.err = r.ask(asking)
	}
	stop()
	cancel()
	if life.Err() != nil {
		c.answer, c.err = contract.ReadIndex{}, contract.ErrNotRunning
	} else if c.err != nil && ctx.Err() != nil {
		c.err = errAbandoned
	}
	close(c.done)
	r.mu.Lock()
	r.busy = false
	r.wake()
	r.mu.Unlock()
}

// wake lets one of the callers that wait for the next round begin it. mu is held.
func (r *rounds) wake() {
	if r.next != nil {
		select {
		case r.next.turn <- struct{}{}:
		default:
		}
	}
}

// open lets callers ask for Raft's read indexes until ctx ends; from then on they get ErrNotRunning.
func (r *rounds) open(ctx context.Context) {
	r.mu.Lock()
	r.life = ctx
	r.wake()
	r.mu.Unlock()
}
