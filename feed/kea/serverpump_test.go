package kea

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/internal/errtest"
)

// TestPushesShareBatches: those that Kea does not wait for are sent together, while earlier ones are on their way; one that it waits for
// is sent at once.
func TestPushesShareBatches(t *testing.T) {
	for name, early := range map[string]bool{"answered early": true, "held": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, err := NewServer(ServerConfig{Leases: "x", PushEarly: early})
				errtest.Must(t, err)
				sink := newClusterSink(time.Now)
				sink.comesBack(false)
				ctx, cancel := context.WithCancel(t.Context())
				done := make(chan struct{})
				go func() { defer close(done); _ = newPump(s, sink).run(ctx) }() // it ends with ctx
				defer func() { cancel(); <-done }()
				const pushes = 5
				push := func(i int) *pendingPush {
					h := &pendingPush{rows: []record.Row{numbered(i, time.Now().Unix())}, count: 1, arrived: time.Now(), stated: make(chan (<-chan struct{}), 1)}
					if !s.queue.put(h) {
						t.Fatal("no room")
					}
					synctest.Wait()
					return h
				}
				batches := func(want int) {
					t.Helper()
					sink.mu.Lock()
					defer sink.mu.Unlock()
					if got := len(sink.receipts); got != want {
						t.Errorf("%d batches, want %d", got, want)
					}
				}
				push(1)
				batches(1)
				var last *pendingPush
				for i := range pushes {
					last = push(2 + i)
				}
				if !early {
					batches(1 + pushes)
					return
				}
				batches(1)
				<-time.After(flushAfter)
				synctest.Wait()
				batches(2)
				if len(last.stated) != 1 {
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
		latePushes(t, newHand(t, followed))
	}
}

func latePushes(t *testing.T, h *hand) {
	t.Helper()
	h.now = h.now.Add(time.Hour)
	const lag = 180
	for i := 1; i <= 3; i++ {
		if rows := []record.Row{numbered(i, h.now.Unix())}; len(h.pump.readers) > 1 {
			h.say(h.file, record.Chunk{Rows: rows, Events: true})
		} else {
			h.say(h.pages, record.Chunk{Rows: rows, Asked: h.now})
		}
		old := numbered(i+3, h.now.Unix()-lag)
		h.pump.clock.note(old.Transaction(), h.now)
		h.push(old)
	}
	if len(h.pump.readers) > 1 {
		h.holds(1, 2, 3) // without a lease file, Kea is asked about the others
	}
	if d, ok := h.pump.skew(); !ok || d.Abs() > time.Second {
		t.Errorf("skew %v", d)
	}
}
