// Package slowtest controls which slow tests run, and at what size. `make test` skips slow tests, `make test-all` runs them at a reduced size, and
// `make faults` runs them at full size.
package slowtest

import (
	"os"
	"testing"
)

// Skip skips the test with -short. It is for tests that take more than about a second, and for properties that check which cases
// occurred: with -short, rapid tries only a fifth of them.
func Skip(tb testing.TB) {
	tb.Helper()
	if testing.Short() {
		tb.Skip("too slow for -short")
	}
}

// SkipUnlessLong skips the test unless the environment variable LEASEHOLD_LONG is set. The reason says why make test-all leaves the test out.
// make faults must name the test.
func SkipUnlessLong(tb testing.TB, reason string) {
	tb.Helper()
	if os.Getenv("LEASEHOLD_LONG") == "" {
		tb.Skip(reason + ": make faults runs it, with LEASEHOLD_LONG")
	}
}

// Whole reports whether tests run at their whole size: whether the environment variable LEASEHOLD_WHOLE or LEASEHOLD_LONG is set, as in
// make faults.
func Whole() bool { return os.Getenv("LEASEHOLD_WHOLE")+os.Getenv("LEASEHOLD_LONG") != "" }

// Size returns whole if Whole reports true, else small. A test must check the same things at both sizes.
func Size[T any](small, whole T) T {
	if Whole() {
		return whole
	}
	return small
}
