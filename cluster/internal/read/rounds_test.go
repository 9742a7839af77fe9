package read

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/contract"
)

// TestRoundBeginsAfterTheCall joins while a round is under way: its answer is not shared with the newcomer.
func TestRoundBeginsAfterTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := uint64(0)
		release := make(chan struct{})
		r := newRounds(func(context.Context) (contract.ReadIndex, error) {
			asked++
			n := asked
			<-release
			return contract.ReadIndex{Index: n}, nil
		})
		ctx, cancel := context.WithCancel(t.Context())
		r.open(ctx)
		answers := make(chan uint64, 10)
		join := func() {
			ri, err := r.join(t.Context())
			if err != nil {
				t.Error(err)
			}
			answers <- ri.Index
		}
		go join()
		synctest.Wait() // the first round is under way
		for range 5 {
			go join()
		}
		synctest.Wait()
		release <- struct{}{}
		if got := <-answers; got != 1 {
			t.Errorf("first caller got round %d", got)
		}
		release <- struct{}{}
		for range 5 {
			if got := <-answers; got != 2 {
				t.Errorf("caller during round 1 got round %d, want 2", got)
			}
		}
		synctest.Wait()
		if asked != 2 {
			t.Errorf("asked %d times, want 2", asked)
		}
		cancel()
		if _, err := r.join(t.Context()); !errors.Is(err, contract.ErrNotRunning) {
			t.Errorf("join after the end: %v", err)
		}
	})
}

func TestRoundCallerGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRounds(func(context.Context) (contract.ReadIndex, error) { return contract.ReadIndex{}, nil })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := r.join(ctx); !errors.Is(err, context.DeadlineExceeded) { // nobody runs it
			t.Errorf("join: %v", err)
		}
	})
}

// TestRoundSurvivesItsCaller lets the caller that runs a round give up: another one that shares it runs the next, for all.
func TestRoundSurvivesItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := uint64(0)
		r := newRounds(func(ctx context.Context) (contract.ReadIndex, error) {
			if asked++; asked < 3 { // the first is before those that share
				<-ctx.Done()
				return contract.ReadIndex{}, ctx.Err()
			}
			return contract.ReadIndex{Index: asked}, nil
		})
		ctx, cancel := context.WithCancel(t.Context())
		r.open(ctx)
		gone := errors.New("caller is gone")
		impatient := func(after time.Duration) {
			ctx, cancel := context.WithTimeoutCause(t.Context(), after, gone)
			defer cancel()
			if _, err := r.join(ctx); !errors.Is(err, gone) {
				t.Errorf("caller who gave up: %v", err)
			}
		}
		go impatient(time.Second)
		synctest.Wait()
		go impatient(2 * time.Second) // runs the second round
		synctest.Wait()
		answers := make(chan uint64, 5)
		for range 5 {
			go func() {
				ri, err := r.join(t.Context())
				if err != nil {
					t.Error(err)
				}
				answers <- ri.Index
			}()
		}
		for range 5 {
			if got := <-answers; got < 3 {
				t.Errorf("answer of round %d, which was given up", got)
			}
		}
		cancel()
	})
}
