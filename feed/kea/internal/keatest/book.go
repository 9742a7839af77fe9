package keatest

import (
	"context"
	"errors"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// Book is what a consumer of a way makes of it.
type Book struct {
	mu       sync.Mutex
	Leases   map[string]string // stated by the statement under way, or the last
	Whole    map[string]string // as the newest statement that ended left them
	Links    []binding.Link
	Linked   bool
	Partial  bool
	Open     bool // a statement is under way
	Begins   int
	Ends     int
	pages    int
	latest   time.Time
	Disorder string
	Hook     func(page int) // run within the way, after each page of a statement
}

// Take notes a message of an input.
func (b *Book) Take(ctx context.Context, c input.Message) error {
	b.mu.Lock()
	switch {
	case Is[*input.Begin](c):
		b.Leases, b.Links, b.Linked, b.Partial = map[string]string{}, c.(*input.Begin).Links, c.(*input.Begin).AllLinks, c.(*input.Begin).Partial
		b.Begins, b.Open, b.pages = b.Begins+1, true, 0
		b.latest = time.Now()
	case Is[input.End](c):
		b.Ends++
		b.Open, b.Whole = false, maps.Clone(b.Leases)
	case Is[input.ReceiptRequest](c):
		Acknowledge(c)
	default:
		if AskedAt(c).Before(b.latest) || AskedAt(c).After(time.Now()) || Is[input.Changes](c) || len(RowsOf(c)) == 0 {
			b.Disorder = "a page asked at the wrong time, of events, or empty"
		}
		b.latest = AskedAt(c)
		b.pages++
		for _, r := range RowsOf(c) {
			b.Leases[r.Prefix.Addr().String()] = SummaryOf(r)
		}
	}
	hook, page := b.Hook, b.pages
	b.mu.Unlock()
	if hook != nil && page > 0 && len(RowsOf(c)) > 0 {
		hook(page)
	}
	return ctx.Err()
}

// Acknowledge gives the receipt of a cluster that has everything.
func Acknowledge(c input.Message) {
	receipt := make(chan struct{})
	close(receipt)
	c.(input.ReceiptRequest) <- receipt
}

// Get is a value of the book under its lock.
func Get[T any](b *Book, f func() T) T {
	b.mu.Lock()
	defer b.mu.Unlock()
	return f()
}

// Complete waits until so many statements have ended, and gives what the newest of them had, although another may have begun.
func (b *Book) Complete(t *testing.T, ends int) map[string]string {
	t.Helper()
	waittest.Until(t, "a full statement ends", func() bool { return Get(b, func() int { return b.Ends }) >= ends })
	return Get(b, func() map[string]string { return b.Whole })
}

// Follow runs a walk until the test ends.
func Follow(t *testing.T, config pages.PageReaderConfig, b *Book) (w *pages.PageReader, ring chan struct{}) {
	t.Helper()
	if config.Pause == nil {
		config.Pause = func(time.Duration) time.Duration { return 0 }
	}
	if config.Kea.PollInterval == keastate.IdlePoll {
		config.Kea.PollInterval = 20 * time.Millisecond
	}
	w, ring = pages.NewPageReader(config), make(chan struct{}, 1)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	var poller sync.WaitGroup
	poller.Go(func() { config.Kea.Poll(ctx) })
	go func() { done <- w.Read(ctx, ring, b.Take) }()
	t.Cleanup(func() {
		cancel()
		poller.Wait()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("the walk ended with %v", err)
		}
		if b.Disorder != "" {
			t.Error(b.Disorder)
		}
	})
	return w, ring
}
