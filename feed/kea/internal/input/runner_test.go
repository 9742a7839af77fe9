package input

import (
	"context"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"

	"github.com/leasehold/leasehold/feed/internal/problem"
)

// TestReaderThatStandsBy makes a resync whenever it is asked for, and only then.
func TestReaderThatStandsBy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		left := 1
		w := NewRunner(stubborn{left: &left})
		w.OnRequest = true
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); w.Run(ctx, slog.New(slog.DiscardHandler)) }()
		for range 3 {
			synctest.Wait()
			select {
			case <-w.Messages:
				t.Error("a resync that nobody asked for")
			default:
			}
			w.Requests.Raise()
			<-w.Messages
		}
		cancel()
		<-done
	})
}

// stubborn is a Reader that fails a few times.
type stubborn struct {
	left *int
}

func (stubborn) Problems() problem.List { return nil }

func (s stubborn) Read(ctx context.Context, _ <-chan struct{}, out Send) error {
	if *s.left--; *s.left >= 0 {
		return os.ErrPermission
	}
	return out(ctx, &Begin{})
}

func TestReaderThatFailsBeginsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		left := 3
		w := NewRunner(stubborn{left: &left})
		done := make(chan struct{})
		go func() { defer close(done); w.Run(t.Context(), slog.New(slog.DiscardHandler)) }()
		synctest.Wait()
		if w.Problems().Trouble() != os.ErrPermission.Error() {
			t.Errorf("trouble %q", w.Problems().Trouble())
		}
		c, _ := (<-w.Messages).(*Begin)
		synctest.Wait()
		if c == nil || w.Problems().Trouble() != "" {
			t.Errorf("%+v, trouble %q", c, w.Problems().Trouble())
		}
		<-done
	})
}
