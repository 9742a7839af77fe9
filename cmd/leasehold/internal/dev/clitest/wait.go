package clitest

import (
	"context"
	"testing"
	"time"
)

// Deadline is a context that ends the test's waits when something hangs. No test depends on how long anything takes.
func Deadline(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// Until polls a condition until it is true. It polls less often the longer it has waited, because each poll may start a process.
func Until(t testing.TB, ctx context.Context, what string, condition func() bool) {
	t.Helper()
	begun := time.Now()
	for !condition() {
		select {
		case <-time.After(min(max(time.Since(begun)/8, 5*time.Millisecond), 100*time.Millisecond)):
		case <-ctx.Done():
			t.Fatalf("wait until %s: %v", what, context.Cause(ctx))
		}
	}
}
