package sender_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/sender"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestPushesShareBatches: those that Kea does not wait for are sent together, while earlier ones are on their way; one that it waits for
// is sent at once.
func TestPushesShareBatches(t *testing.T) {
	for name, early := range map[string]bool{"answered early": true, "held": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, err := kea.NewServer(kea.ServerConfig{Leases: "x", PushEarly: early})
				errtest.Must(t, err)
				sink := keatest.NewClusterSink(time.Now)
				sink.ComesBack(false)
				ctx, cancel := context.WithCancel(t.Context())
				done := make(chan struct{})
				go func() { defer close(done); _ = keatest.Sender(s).NewRun(ctx, sink).Loop(ctx) }() // it ends with ctx
				defer func() { cancel(); <-done }()
				const pushes = 5
				push := func(i int) *input.Push {
					h := keatest.Receiver(s).Put([]record.Row{keatest.Numbered(i, time.Now().Unix())}, 0, time.Now(), 0)
					if h == nil {
						t.Fatal("no room")
					}
					synctest.Wait()
					return h
				}
				batches := func(want int) {
					t.Helper()
					sink.Mu.Lock()
					defer sink.Mu.Unlock()
					if got := len(sink.Receipts); got != want {
						t.Errorf("%d batches, want %d", got, want)
					}
				}
				push(1)
				batches(1)
				var last *input.Push
				for i := range pushes {
					last = push(2 + i)
				}
				if !early {
					batches(1 + pushes)
					return
				}
				batches(1)
				<-time.After(sender.FlushAfter)
				synctest.Wait()
				batches(2)
				if len(last.Receipts) != 1 {
					t.Error("the last push has no receipt")
				}
			})
		})
	}
}

// TestLatePushesChangeNothing: Kea has kept its pushes back for minutes. That looks like a slow clock, but its lease file, or its list, tells the time, too,
// and is past what they say.
func TestLatePushesChangeNothing(t *testing.T) {
	for _, followed := range []bool{true, false} {
		latePushes(t, keatest.NewHand(t, followed))
	}
}

func latePushes(t *testing.T, h *keatest.Hand) {
	t.Helper()
	h.Now = h.Now.Add(time.Hour)
	const lag = 180
	for i := 1; i <= 3; i++ {
		if rows := []record.Row{keatest.Numbered(i, h.Now.Unix())}; keatest.Sender(h.Server).Roles.Journal {
			h.Say(merge.Journal, input.Changes{Rows: rows})
		} else {
			h.Say(merge.Lister, input.Snapshot{Rows: rows, Asked: h.Now})
		}
		old := keatest.Numbered(i+3, h.Now.Unix()-lag)
		keatest.State(h.Server).Clock.Pushed.Note(old.Transaction(), h.Now)
		h.Push(old)
	}
	if keatest.Sender(h.Server).Roles.Journal {
		h.Holds(1, 2, 3) // without a lease file, Kea is asked about the others
	}
	if d, ok := keatest.State(h.Server).Clock.Skew(); !ok || d.Abs() > time.Second {
		t.Errorf("skew %v", d)
	}
}
