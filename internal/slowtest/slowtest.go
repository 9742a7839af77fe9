// Package slowtest keeps slow tests out of `go test -short`, which is what `make quick` runs.
package slowtest

import "testing"

// Skip skips the test with -short. It is for tests that take more than about a second, and for properties that check which cases
// occurred: with -short, rapid tries only a fifth of them.
func Skip(tb testing.TB) {
	tb.Helper()
	if testing.Short() {
		tb.Skip("too slow for -short")
	}
}
