package feed

import (
	"context"
	"time"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Discard is a Sink that drops everything, and acknowledges it at once. Other sinks may embed it.
type Discard struct{}

// Expect implements Sink.
func (Discard) Expect(int64) {}

// BeginResync implements Sink.
func (Discard) BeginResync(context.Context, Statement) error { return nil }

// EndResync implements Sink.
func (Discard) EndResync(context.Context) error { return nil }

// Now implements Sink.
func (Discard) Now() time.Time { return time.Now() }

// Change implements Sink.
func (Discard) Change(context.Context, *ingestv1.Change) error { return nil }

// Flush implements Sink.
func (Discard) Flush(context.Context) error { return nil }

// HoldsRenewals implements Sink.
func (Discard) HoldsRenewals() bool { return false }

// DataSince implements Sink.
func (Discard) DataSince(int64) {}

// ExpiredUntil implements Sink.
func (Discard) ExpiredUntil(int64) {}

// ClockSetForward implements Sink.
func (Discard) ClockSetForward() {}

// WithoutResync implements Sink.
func (Discard) WithoutResync() {}

// SourceFailed implements Sink.
func (Discard) SourceFailed() {}

// UnhurriedReceipt implements Sink.
func (d Discard) UnhurriedReceipt(ctx context.Context) (<-chan struct{}, error) {
	return d.Receipt(ctx)
}

// Receipt implements Sink.
func (Discard) Receipt(context.Context) (<-chan struct{}, error) {
	done := make(chan struct{})
	close(done)
	return done, nil
}
