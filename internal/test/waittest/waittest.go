// Package waittest lets a test wait for a condition by polling.
package waittest

import (
	"testing"
	"time"
)

// Timeout only ends a test that hangs. It is long enough for a busy machine.
const Timeout = 2 * time.Minute

// The pause between two polls doubles from firstPause to longestPause.
const (
	firstPause   = 250 * time.Microsecond
	longestPause = 10 * time.Millisecond
)

// Until polls the condition until it is true. After Timeout it fails the test and stops it, so call it only on the test's own goroutine.
func Until(tb testing.TB, what string, condition func() bool) {
	tb.Helper()
	if !Poll(condition) {
		tb.Fatalf("waited %v in vain until: %s", Timeout, what)
	}
}

// Poll polls the condition until it is true, and reports whether that happened within Timeout. Any goroutine may call it.
func Poll(condition func() bool) bool {
	deadline := time.Now().Add(Timeout)
	for pause := firstPause; !condition(); pause = min(2*pause, longestPause) {
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(pause)
	}
	return true
}
